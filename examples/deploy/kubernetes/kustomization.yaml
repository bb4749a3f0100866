# Run ./make-secret once, name your image below, and then: kubectl apply -k .
resources: [cluster.yaml, operations.yaml]

images:
  - {name: slotmesh, newName: slotmesh, newTag: latest} # built from ../Dockerfile

configMapGenerator:
  - name: redis
    files: [node.conf, node.sh]

secretGenerator:
  - name: redis
    files: [secret/users.conf, secret/ca.crt, secret/tls.crt, secret/tls.key, secret/app-password, secret/ops-password, secret/monitor-password]

generatorOptions: {disableNameSuffixHash: true}
