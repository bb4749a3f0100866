# The label "code" is that of a finding. "ops health" prints its details and its remedy.
groups:
  - name: slotmesh
    rules:
      - alert: SlotmeshExporterDown
        expr: up{job="slotmesh"} == 0
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "The exporter does not answer, so nothing watches the cluster"}

      - alert: SlotmeshClusterUnreachable
        expr: slotmesh_cluster_up == 0
        for: 30s
        labels: {severity: critical}
        annotations: {summary: "No node answers the exporter"}

      # The code changes during an outage, so this rule watches the status. A failover normally ends sooner.
      - alert: SlotmeshClusterCritical
        expr: slotmesh_cluster_status == 2
        for: 30s
        labels: {severity: critical}
        annotations: {summary: "Clients get errors, or keys are at risk: run ops health"}

      # The finding "memory" tells that a master is nearly full and evicts no keys. A full cache is no emergency.
      - alert: SlotmeshMasterFull
        expr: |
          slotmesh_node_memory_bytes >= 0.99 * (slotmesh_node_max_memory_bytes > 0)
          and slotmesh_node_slots > 0
          and ignoring (id, code, severity) slotmesh_cluster_findings{code="memory"} > 0
        for: 30s
        labels: {severity: critical}
        annotations: {summary: "Master {{ $labels.id }} has reached maxmemory, where it refuses writes"}

      - alert: SlotmeshCannotSave
        expr: slotmesh_cluster_findings{code="persistence"} > 0
        for: 30s
        labels: {severity: critical}
        annotations: {summary: "A node cannot write to its disk, so as a master it refuses writes: run ops health"}

      - alert: SlotmeshReplicaLacksData
        expr: slotmesh_node_lacks_data == 1
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "Replica {{ $labels.id }} lacks data, which a failover would lose: run ops health"}

      - alert: SlotmeshNodeDown
        expr: slotmesh_node_up == 0
        for: 30s
        labels: {severity: warning}
        annotations: {summary: "Node {{ $labels.id }} does not answer"}

      - alert: SlotmeshFinding
        expr: slotmesh_cluster_findings{code!~"open-slot|no-slots|mixed-versions|persistence|replica-data"} > 0
        for: 5m
        annotations: {summary: "ops health reports {{ $labels.code }}"}

      # These findings are normal during a move or an upgrade.
      - alert: SlotmeshUnfinishedOperation
        expr: slotmesh_cluster_findings{code=~"open-slot|no-slots|mixed-versions"} > 0
        for: 1h
        annotations: {summary: "ops health has reported {{ $labels.code }} for an hour"}
