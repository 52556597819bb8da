# Two pods that only hold volumes, for raftctl restore. docs/deploy/README.md has the commands.
apiVersion: v1
kind: Pod
metadata:
  name: raft-kv-restore
spec:
  terminationGracePeriodSeconds: 1
  securityContext: {runAsNonRoot: true, runAsUser: 10001, runAsGroup: 10001, fsGroup: 10001, fsGroupChangePolicy: OnRootMismatch}
  containers:
    - name: restore
      image: raft-kv:COMMIT
      command: [sleep, infinity]
      volumeMounts:
        - {name: data, mountPath: /data}
  volumes:
    - name: data
      persistentVolumeClaim: {claimName: data-raft-kv-0}
---
# The nightly backups have their own pod, because their volume may be in another zone than the first node's, or may not exist.
apiVersion: v1
kind: Pod
metadata:
  name: raft-kv-backups
spec:
  terminationGracePeriodSeconds: 1
  securityContext: {runAsNonRoot: true, runAsUser: 10001, runAsGroup: 10001}
  containers:
    - name: backups
      image: raft-kv:COMMIT
      command: [sleep, infinity]
      volumeMounts:
        - {name: backups, mountPath: /backups, readOnly: true}
  volumes:
    - name: backups
      persistentVolumeClaim: {claimName: raft-kv-backups}
