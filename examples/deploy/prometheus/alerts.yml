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

      - alert: SlotmeshNodeDown
        expr: slotmesh_node_up == 0
        for: 30s
        labels: {severity: warning}
        annotations: {summary: "Node {{ $labels.id }} does not answer"}

      - alert: SlotmeshFinding
        expr: slotmesh_cluster_findings{code!~"open-slot|no-slots|mixed-versions"} > 0
        for: 5m
        annotations: {summary: "ops health reports {{ $labels.code }}"}

      # These findings are normal during a move or an upgrade.
      - alert: SlotmeshUnfinishedOperation
        expr: slotmesh_cluster_findings{code=~"open-slot|no-slots|mixed-versions"} > 0
        for: 1h
        annotations: {summary: "ops health has reported {{ $labels.code }} for an hour"}
