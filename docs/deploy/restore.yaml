# A pod that only holds the volume of the first node, for raftctl restore. docs/deploy/README.md has the commands.
apiVersion: v1
kind: Pod
metadata:
  name: raft-kv-restore
spec:
  terminationGracePeriodSeconds: 1
  securityContext: {runAsNonRoot: true, runAsUser: 10001, runAsGroup: 10001, fsGroup: 10001, fsGroupChangePolicy: OnRootMismatch}
  containers:
    - name: restore
      image: raft-kv:latest
      command: [sleep, infinity]
      volumeMounts:
        - {name: data, mountPath: /data}
  volumes:
    - name: data
      persistentVolumeClaim: {claimName: data-raft-kv-0}
