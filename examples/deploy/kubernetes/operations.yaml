# One pod with the exporter, and with a container for ops: kubectl exec deploy/slotmesh -- ops health
apiVersion: v1
kind: ConfigMap
metadata: {name: slotmesh}
data:
  # Name every pod, so that ops fix finds them all after their addresses have changed.
  OPS_ADDRS: redis-0.redis:6379,redis-1.redis:6379,redis-2.redis:6379,redis-3.redis:6379,redis-4.redis:6379,redis-5.redis:6379
  OPS_CA: /conf/ca.crt
  OPS_CERT: /conf/tls.crt
  OPS_KEY: /conf/tls.key
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: slotmesh}
spec:
  selector: {matchLabels: {app: slotmesh}}
  template:
    metadata:
      labels: {app: slotmesh}
      annotations: {kubectl.kubernetes.io/default-container: ops}
    spec:
      securityContext: {runAsNonRoot: true}
      terminationGracePeriodSeconds: 1
      containers:
        - name: ops
          image: slotmesh
          command: [sleep, infinity]
          envFrom: [{configMapRef: {name: slotmesh}}]
          env:
            - {name: OPS_USER, value: ops}
            - {name: OPS_PASSWORD, valueFrom: {secretKeyRef: {name: redis, key: ops-password}}}
          volumeMounts: [{name: conf, mountPath: /conf, readOnly: true}]
        - name: exporter
          image: slotmesh
          command: [slotmesh-exporter, -listen, ":9122"]
          envFrom: [{configMapRef: {name: slotmesh}}]
          env:
            - {name: OPS_USER, value: monitor}
            - {name: OPS_PASSWORD, valueFrom: {secretKeyRef: {name: redis, key: monitor-password}}}
          ports: [{name: metrics, containerPort: 9122}]
          volumeMounts: [{name: conf, mountPath: /conf, readOnly: true}]
      volumes:
        - name: conf
          secret: {secretName: redis, items: [{key: ca.crt, path: ca.crt}, {key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]}
---
apiVersion: v1
kind: Service
metadata: {name: slotmesh}
spec:
  selector: {app: slotmesh}
  ports: [{name: metrics, port: 9122}]
