# Run ./make-secret once, name your image below, and then: kubectl apply -k .
resources: [cluster.yaml, operations.yaml]

images:
  - {name: slotmesh, newName: slotmesh, newTag: latest} # built from ../Dockerfile

configMapGenerator:
  - name: redis
    files: [node.conf, node.sh]

secretGenerator:
  # For applications.
  - name: redis-app
    files: [secret/app-password, secret/ca.crt, tls.crt=secret/app.crt, tls.key=secret/app.key]
  # For the nodes and the pod of ops. It has all passwords and the key of the nodes, so give it to no application.
  - name: redis
    files: [secret/users.conf, secret/ca.crt, secret/tls.crt, secret/tls.key, secret/app-password, secret/ops-password, secret/monitor-password]

generatorOptions: {disableNameSuffixHash: true}
