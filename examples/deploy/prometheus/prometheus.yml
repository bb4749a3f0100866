# prometheus --config.file=prometheus.yml --web.listen-address=127.0.0.1:9090
global:
  scrape_interval: 10s
  evaluation_interval: 10s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: slotmesh
    static_configs:
      - targets: [127.0.0.1:9122] # in the example for Kubernetes: slotmesh:9122
