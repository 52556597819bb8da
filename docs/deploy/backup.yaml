# A backup every night, of which the last 14 are kept. docs/deploy/README.md says what to change.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: raft-kv-backups
spec:
  accessModes: [ReadWriteOnce]
  resources:
    # Space for 29 backups. The oldest is removed when the new one is complete, and after a restore or a new founding, the 14 of the
    # earlier cluster stay until you delete them.
    requests: {storage: 100Gi}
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
              command:
                - raftctl
                - --node=raft-kv-http:8101
                - --ca=/etc/raft-kv-backup/ca.pem
                - --cert=/etc/raft-kv-backup/client-backup.pem
                - --key=/etc/raft-kv-backup/client-backup.key
                - --timeout=10m
                - backup
                - /backups
                - --keep=14
              volumeMounts:
                - {name: backups, mountPath: /backups}
                - {name: certificate, mountPath: /etc/raft-kv-backup, readOnly: true}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
          volumes:
            - name: backups
              persistentVolumeClaim: {claimName: raft-kv-backups}
            # A certificate with the role backup. The mode is 0440.
            - name: certificate
              secret: {secretName: raft-kv-backup, defaultMode: 288}
