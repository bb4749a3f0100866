# promtool test rules alerts_test.yml
rule_files: [alerts.yml]
evaluation_interval: 10s

tests:
  - name: a quick failover pages nobody, but the dead node is reported
    interval: 10s
    input_series:
      - {series: slotmesh_cluster_status, values: 0 2 2 1x10}
      - {series: 'slotmesh_node_up{id="a"}', values: 1 0x12}
    alert_rule_test:
      - {eval_time: 20s, alertname: SlotmeshClusterCritical}
      - {eval_time: 50s, alertname: SlotmeshClusterCritical}
      - eval_time: 50s
        alertname: SlotmeshNodeDown
        exp_alerts: [{exp_labels: {severity: warning, id: a}, exp_annotations: {summary: Node a does not answer}}]

  - name: an outage pages
    interval: 10s
    input_series:
      - {series: slotmesh_cluster_status, values: 2x6}
      - {series: slotmesh_cluster_up, values: 0x6}
      - {series: 'up{job="slotmesh"}', values: 0x20}
    alert_rule_test:
      - eval_time: 40s
        alertname: SlotmeshClusterCritical
        exp_alerts: [{exp_labels: {severity: critical}, exp_annotations: {summary: "Clients get errors, or keys are at risk: run ops health"}}]
      - eval_time: 40s
        alertname: SlotmeshClusterUnreachable
        exp_alerts: [{exp_labels: {severity: critical}, exp_annotations: {summary: No node answers the exporter}}]
      - eval_time: 3m
        alertname: SlotmeshExporterDown
        exp_alerts: [{exp_labels: {severity: warning, job: slotmesh}, exp_annotations: {summary: "The exporter does not answer, so nothing watches the cluster"}}]

  - name: a full master pages, but not its replica, a master without a limit, or a cache
    interval: 10s
    input_series:
      - {series: 'slotmesh_cluster_findings{instance="store",severity="warning",code="memory"}', values: 1x12}
      - {series: 'slotmesh_node_memory_bytes{instance="store",id="a"}', values: 950x6 1001 995 1001 995 1001}
      - {series: 'slotmesh_node_max_memory_bytes{instance="store",id="a"}', values: 1000x12}
      - {series: 'slotmesh_node_slots{instance="store",id="a"}', values: 8192x12}
      - {series: 'slotmesh_node_memory_bytes{instance="store",id="replica"}', values: 1001x12}
      - {series: 'slotmesh_node_max_memory_bytes{instance="store",id="replica"}', values: 1000x12}
      - {series: 'slotmesh_node_slots{instance="store",id="replica"}', values: 0x12}
      - {series: 'slotmesh_node_memory_bytes{instance="store",id="unlimited"}', values: 1001x12}
      - {series: 'slotmesh_node_max_memory_bytes{instance="store",id="unlimited"}', values: 0x12}
      - {series: 'slotmesh_node_slots{instance="store",id="unlimited"}', values: 8192x12}
      - {series: 'slotmesh_node_memory_bytes{instance="cache",id="b"}', values: 1000x12}
      - {series: 'slotmesh_node_max_memory_bytes{instance="cache",id="b"}', values: 1000x12}
      - {series: 'slotmesh_node_slots{instance="cache",id="b"}', values: 16384x12}
    alert_rule_test:
      - {eval_time: 60s, alertname: SlotmeshMasterFull}
      - eval_time: 110s
        alertname: SlotmeshMasterFull
        exp_alerts:
          - exp_labels: {severity: critical, instance: store, id: a}
            exp_annotations: {summary: "Master a has reached maxmemory, where it refuses writes"}

  - name: a full disk pages, with one alert
    interval: 10s
    input_series:
      - {series: 'slotmesh_cluster_findings{severity="warning",code="persistence"}', values: 1x40}
    alert_rule_test:
      - {eval_time: 6m, alertname: SlotmeshFinding}
      - eval_time: 40s
        alertname: SlotmeshCannotSave
        exp_alerts:
          - exp_labels: {severity: critical, code: persistence}
            exp_annotations: {summary: "A node cannot write to its disk, so as a master it refuses writes: run ops health"}

  - name: a replica that lacks data is named once, unless a full sync mends it soon
    interval: 1m
    input_series:
      - {series: 'slotmesh_node_lacks_data{id="a"}', values: 1x6}
      - {series: 'slotmesh_node_lacks_data{id="b"}', values: 1 1 0x4}
      - {series: 'slotmesh_cluster_findings{severity="warning",code="replica-data"}', values: 2 2 1x4}
    alert_rule_test:
      - {eval_time: 1m, alertname: SlotmeshReplicaLacksData}
      - {eval_time: 6m, alertname: SlotmeshFinding}
      - eval_time: 3m
        alertname: SlotmeshReplicaLacksData
        exp_alerts:
          - exp_labels: {severity: warning, id: a}
            exp_annotations: {summary: "Replica a lacks data, which a failover would lose: run ops health"}

  - name: a move has an hour, other findings five minutes
    interval: 1m
    input_series:
      - {series: 'slotmesh_cluster_findings{severity="warning",code="open-slot"}', values: 1x70}
      - {series: 'slotmesh_cluster_findings{severity="warning",code="no-replica"}', values: 2x70}
    alert_rule_test:
      - {eval_time: 4m, alertname: SlotmeshFinding}
      - {eval_time: 50m, alertname: SlotmeshUnfinishedOperation}
      - eval_time: 6m
        alertname: SlotmeshFinding
        exp_alerts: [{exp_labels: {severity: warning, code: no-replica}, exp_annotations: {summary: ops health reports no-replica}}]
      - eval_time: 61m
        alertname: SlotmeshUnfinishedOperation
        exp_alerts: [{exp_labels: {severity: warning, code: open-slot}, exp_annotations: {summary: ops health has reported open-slot for an hour}}]
