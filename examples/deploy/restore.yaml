# Restores a backup from standard input into a new volume for the first pod of kubernetes.yaml.
# The steps are in src/guide/runbook.md#on-kubernetes. Keep the claim, the user and the image as they are in that manifest.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-roomraft-0
  labels: { app: roomraft }
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: { storage: 10Gi }
---
apiVersion: v1
kind: Pod
metadata:
  name: roomraft-restore
spec:
  restartPolicy: Never
  enableServiceLinks: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: { type: RuntimeDefault }
  containers:
    - name: restore
      image: roomraft:0.3.0
      args: [restore, --input, "-", --data-dir, /data/node]
      stdin: true
      stdinOnce: true
      env:
        # The command keeps a copy of its input while it runs.
        - { name: TMPDIR, value: /data }
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: { drop: [ALL] }
      volumeMounts:
        - { name: data, mountPath: /data }
  volumes:
    - name: data
      persistentVolumeClaim: { claimName: data-roomraft-0 }
