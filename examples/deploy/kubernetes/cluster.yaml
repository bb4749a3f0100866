apiVersion: v1
kind: Service
metadata: {name: redis}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # ops fix needs the names of pods that are not ready
  selector: {app: redis}
  ports: [{name: redis, port: 6379}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: redis}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: redis}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: redis}
spec:
  serviceName: redis
  replicas: 6
  podManagementPolicy: Parallel
  updateStrategy: {type: OnDelete} # an upgrade must take the replicas first, whatever their numbers are
  selector: {matchLabels: {app: redis}}
  template:
    metadata: {labels: {app: redis}}
    spec:
      terminationGracePeriodSeconds: 90
      securityContext: {runAsUser: 999, runAsGroup: 999, fsGroup: 999, runAsNonRoot: true}
      topologySpreadConstraints:
        - {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {app: redis}}}
        - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {app: redis}}}
      containers:
        - name: redis
          image: redis:8.8.2
          command: [sh, /conf/node.sh, start]
          workingDir: /data
          env: [{name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}]
          ports: [{name: redis, containerPort: 6379}, {name: bus, containerPort: 16379}]
          resources: {requests: {cpu: 500m, memory: 2Gi}, limits: {memory: 2Gi}} # twice maxmemory, for snapshots
          livenessProbe: # slower than a failover, so that a replica has taken over before the restart
            exec: {command: [sh, /conf/node.sh, alive]}
            periodSeconds: 10
            timeoutSeconds: 6
            failureThreshold: 6
          readinessProbe:
            exec: {command: [sh, /conf/node.sh, ready]}
            periodSeconds: 5
            timeoutSeconds: 6
          lifecycle:
            preStop:
              exec: {command: [sh, /conf/node.sh, stop]}
          volumeMounts: [{name: data, mountPath: /data}, {name: conf, mountPath: /conf, readOnly: true}]
      volumes:
        - name: conf
          projected: {sources: [{configMap: {name: redis}}, {secret: {name: redis}}]}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}}
