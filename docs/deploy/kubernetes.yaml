# A cluster of three nodes of raft-kv. docs/deploy/README.md says what to change, and how to create the Secret raft-kv.
apiVersion: v1
kind: Service
metadata:
  name: raft-kv
  labels: {app: raft-kv}
spec:
  # Gives each node a name of its own: raft-kv-0.raft-kv
  clusterIP: None
  # The nodes have to find each other before any of them can be ready.
  publishNotReadyAddresses: true
  selector: {app: raft-kv}
  ports:
    - {name: raft, port: 7101}
    - {name: http, port: 8101}
---
# For clients: one address for all nodes that are ready.
apiVersion: v1
kind: Service
metadata:
  name: raft-kv-http
  labels: {app: raft-kv}
spec:
  selector: {app: raft-kv}
  ports:
    - {name: http, port: 8101}
#APP ---
#APP # For the public: the application's routes and the health checks. Give your Ingress this service, and not the one above.
#APP apiVersion: v1
#APP kind: Service
#APP metadata:
#APP   name: raft-kv-app
#APP   labels: {app: raft-kv}
#APP spec:
#APP   selector: {app: raft-kv}
#APP   ports:
#APP     - {name: app, port: 9101}
---
# The secret protects the Raft port. This policy also keeps the handshakes of strangers away. Remote clients need the label raft-kv-client.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: raft-kv
spec:
  podSelector:
    matchLabels: {app: raft-kv}
  ingress:
    - ports: [{port: 8101}]
#APP     - ports: [{port: 9101}]
    - ports: [{port: 7101}]
      from:
        - podSelector:
            matchLabels: {app: raft-kv}
        - podSelector:
            matchLabels: {raft-kv-client: "true"}
---
# At most one node at a time is stopped, for an upgrade or for the maintenance of a machine. The budget knows only readiness:
# docs/deploy/README.md#draining-a-machine says what else to check.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: raft-kv
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: raft-kv}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: raft-kv
  labels: {app: raft-kv}
spec:
  serviceName: raft-kv
  replicas: 3
  # No node is ready without a majority, so the pods must not wait for each other.
  podManagementPolicy: Parallel
  # A rolling update ignores the budget, and would stop a pod while another one is not ready. upgrade.sh does not.
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  selector:
    matchLabels: {app: raft-kv}
  template:
    metadata:
      labels: {app: raft-kv}
    spec:
      # This time includes the 5 s of preStop. The rest must be longer than --stop-timeout.
      terminationGracePeriodSeconds: 35
      # Variables for services with names like raft-kv-tls would look like options.
      enableServiceLinks: false
      securityContext: {runAsNonRoot: true, runAsUser: 10001, runAsGroup: 10001, fsGroup: 10001, fsGroupChangePolicy: OnRootMismatch}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: raft-kv}
      # With DoNotSchedule, no pod would run on a machine without the label.
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: raft-kv}
      containers:
        - name: raft-kv
          # Give each build a tag of its own, and never use latest.
          image: raft-kv:COMMIT
          # The pods are numbered from 0, the nodes from 1. The command is the same for any number of replicas, and never
          # bootstraps a cluster: raftctl init does that, once. Where the kernel has IPv6, the address [::] also accepts IPv4.
          command: [sh, -c]
          # EMBEDDED: remove the word node after the name of the program.
          args:
            - >-
              any=0.0.0.0; if [ -e /proc/net/if_inet6 ]; then any='[::]'; fi;
              exec raft-kv node --id $((${HOSTNAME##*-} + 1)) --cluster raft-kv --data-dir /data/node
              --listen "$any:7101" --http "$any:8101"
              --secret /etc/raft-kv/secret
              --join raft-kv-0.raft-kv:7101,raft-kv-1.raft-kv:7101,raft-kv-2.raft-kv:7101
              --peer $((${HOSTNAME##*-} + 1))=${HOSTNAME}.raft-kv:7101 --auto
              ${ZONE:+--label zone=$ZONE}
          env:
            # For raftctl inside the pod.
            - {name: RAFT_SECRET_FILE, value: /etc/raft-kv/secret}
            # Kubernetes 1.35 and later copy this label from the machine to the pod. Without it, the variable is empty, and the
            # command leaves the option out, because an empty value would put all such hosts into one zone.
            - name: ZONE
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
          ports:
            - {name: raft, containerPort: 7101}
            - {name: http, containerPort: 8101}
#APP             - {name: app, containerPort: 9101}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secret, mountPath: /etc/raft-kv, readOnly: true}
            - {name: tmp, mountPath: /tmp}
          # A node answers only when it has loaded its state. That may take an hour.
          # With --https, add scheme: HTTPS to each httpGet.
          # EMBEDDED: put the prefix of the operator's routes before the three paths.
          startupProbe:
            httpGet: {path: /health/live, port: http}
            periodSeconds: 2
            failureThreshold: 1800
          readinessProbe:
            httpGet: {path: /health/ready, port: http}
            periodSeconds: 5
          livenessProbe:
            httpGet: {path: /health/live, port: http}
            periodSeconds: 10
            failureThreshold: 6
          # A node refuses requests as soon as it gets SIGTERM, but the Service needs a moment to stop sending them. This runs the
          # image's program sleep, because older versions of Kubernetes lack the action of that name.
          lifecycle:
            preStop:
              exec: {command: [sleep, "5"]}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
      volumes:
        # A node refuses a secret that all users can read. The mode is 0440, and the group is fsGroup.
        - name: secret
          secret: {secretName: raft-kv, defaultMode: 288}
        # raftctl export keeps a backup here while it runs.
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
