# Three game servers that are one cluster, behind one address for all players. Needs Kubernetes 1.30 or later.
#
#   kubectl create secret generic roomraft --from-literal=secret="$(roomraft cert secret)"
#   kubectl apply -f kubernetes.yaml
apiVersion: v1
kind: Service
metadata:
  name: roomraft
spec:
  type: LoadBalancer
  # Keeps the players' IP addresses, for the limits per address. A load balancer that acts as a proxy still hides them:
  # then set ROOMRAFT_TRUSTED_PROXIES.
  externalTrafficPolicy: Local
  selector: { app: roomraft }
  ports:
    - { name: players, port: 3000, targetPort: players }
---
# The names by which nodes find each other, also before they are ready: they are ready only once they have.
apiVersion: v1
kind: Service
metadata:
  name: roomraft-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: roomraft }
  ports:
    - { name: nodes, port: 7400, protocol: UDP }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: roomraft
spec:
  # The autoscaler below sets `replicas`: a number here would remove nodes with each `kubectl apply`. If the cluster was
  # created from a file with `replicas`, remove it first: kubectl apply edit-last-applied statefulset/roomraft
  serviceName: roomraft-nodes
  # All at once: the first node waits for the others.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: roomraft }
  template:
    metadata:
      labels: { app: roomraft }
    spec:
      # Covers the sleep in preStop, and then the time in which the node moves its rooms to the others.
      terminationGracePeriodSeconds: 90
      # Otherwise the services above add environment variables that look like settings of roomraft.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      # Only a preference. With three machines or more, use DoNotSchedule: one machine with two of three pods is a majority.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: roomraft }
      containers:
        - name: roomraft
          # The image of the Containerfile beside this file, in your registry. With `latest`, any restart could be an update.
          image: roomraft:0.3.0
          lifecycle:
            # Load balancers keep sending players until their health checks have failed several times.
            preStop: { sleep: { seconds: 30 } }
          env:
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            # In a file, it can be changed while the nodes run.
            - name: ROOMRAFT_SECRET_FILE
              value: /secret/secret
            - name: ROOMRAFT_ADVERTISE
              value: $(POD).roomraft-nodes:7400
            # Relayed players and room copies over UDP. Crash markers and ROOMRAFT_FAST_FAILOVER need TCP too.
            - name: ROOMRAFT_RELAY
              value: 0.0.0.0:7401
            # The first three found the cluster; later ones ask these to join. Do not set --bootstrap-expect:
            # with it, a later pod can found an empty cluster with two of them while the third has the restored data.
            - name: ROOMRAFT_PEERS
              value: roomraft-0.roomraft-nodes:7400,roomraft-1.roomraft-nodes:7400,roomraft-2.roomraft-nodes:7400
            # Players only know the one address.
            - name: ROOMRAFT_REDIRECT
              value: never
            # So many rooms of a small script fit into the memory limit below. A node takes fewer if they are larger.
            - name: ROOMRAFT_CAPACITY
              value: "4000"
            # Without a CPU limit, the default is one thread for each core of the machine.
            - name: TOKIO_WORKER_THREADS
              valueFrom: { resourceFieldRef: { resource: requests.cpu, divisor: "1" } }
          ports:
            - { name: players, containerPort: 3000 }
            - { name: ops, containerPort: 9400 }
            - { name: nodes, containerPort: 7400, protocol: UDP }
          # The answers share the rooms' threads, so they are late on an overloaded node.
          readinessProbe:
            httpGet: { path: /readyz, port: ops }
            timeoutSeconds: 5
            periodSeconds: 2
            failureThreshold: 1
          livenessProbe:
            httpGet: { path: /healthz, port: ops }
            timeoutSeconds: 10
            periodSeconds: 10
            failureThreshold: 6
          resources:
            requests: { cpu: "1", memory: 1Gi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: secret, mountPath: /secret, readOnly: true }
      volumes:
        - name: secret
          secret: { secretName: roomraft, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
---
# Limits evictions, such as those of `kubectl drain`, to one pod at a time. It does not prevent crashes or deletions.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: roomraft
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: roomraft }
---
# Adds nodes under load, if the cluster has a metrics server. It never removes one: that needs `roomraft leave`.
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: roomraft
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: StatefulSet, name: roomraft }
  minReplicas: 3
  maxReplicas: 9
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: { type: Utilization, averageUtilization: 60 }
  behavior:
    scaleDown: { selectPolicy: Disabled }
