# A backup every night, of which the last 14 are kept. docs/deploy/README.md says what to change.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: raft-kv-backups
spec:
  accessModes: [ReadWriteOnce]
  resources:
    # Space for 15 backups, because the oldest is removed when the new one is complete.
    requests: {storage: 50Gi}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: raft-kv-backup
spec:
  schedule: "0 2 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 5
      activeDeadlineSeconds: 14400
      template:
        spec:
          restartPolicy: Never
          enableServiceLinks: false
          securityContext: {runAsNonRoot: true, runAsUser: 10001, runAsGroup: 10001, fsGroup: 10001, fsGroupChangePolicy: OnRootMismatch}
          containers:
            - name: backup
              image: raft-kv:COMMIT
              # EMBEDDED: add the prefix of the operator's routes after the port.
              command: [raftctl, --node, "raft-kv-http:8101", --timeout, 10m, backup, /backups, --keep, "14"]
              env:
                - name: RAFT_TOKEN
                  valueFrom:
                    secretKeyRef: {name: raft-kv-backup, key: token, optional: true}
              volumeMounts:
                - {name: backups, mountPath: /backups}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
          volumes:
            - name: backups
              persistentVolumeClaim: {claimName: raft-kv-backups}
