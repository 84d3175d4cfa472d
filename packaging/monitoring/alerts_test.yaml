# packaging/test runs these tests with promtool.
rule_files: [alerts.yaml]
evaluation_interval: 15s
tests:
  - name: a failover between two scrapes raises no alert
    interval: 15s
    input_series:
      - {series: 'ipvs_ha_serving{cluster="lb",node="d1"}', values: '1x20 0 0x40'}
      - {series: 'ipvs_ha_serving{cluster="lb",node="d2"}', values: '0x20 0 1x40'}
      - {series: 'ipvs_ha_active{cluster="lb",node="d1"}', values: '1x20 1 0x40'}
      - {series: 'ipvs_ha_active{cluster="lb",node="d2"}', values: '0x20 1 1x40'}
      - {series: 'ipvs_ha_eligible{cluster="lb",node="d1"}', values: '1x61'}
      - {series: 'ipvs_ha_eligible{cluster="lb",node="d2"}', values: '1x61'}
      - {series: 'ipvs_ha_term{cluster="lb",node="d1"}', values: '7x20 8x41'}
    alert_rule_test:
      - {eval_time: 5m30s, alertname: IpvsHaTwoActiveDirectors}
      - {eval_time: 5m30s, alertname: IpvsHaNobodyServes}
      - {eval_time: 14m, alertname: IpvsHaNoStandby}
      - {eval_time: 14m, alertname: IpvsHaManyElections}

  - name: the clients of one port fail, and those of another get no replies
    interval: 15s
    input_series:
      - {series: 'ipvs_ha_port_clients{cluster="lb",node="d1",port="10.9.0.100:80",state="partly served"}', values: '1x20'}
      - {series: 'ipvs_ha_port_clients{cluster="lb",node="d1",port="10.9.0.100:81",state="no replies"}', values: '1x20'}
      - {series: 'ipvs_ha_port_clients{cluster="lb",node="d1",port="10.9.0.100:82",state="served"}', values: '1x20'}
      - {series: 'ipvs_ha_port_clients{cluster="lb",node="d1",port="10.9.0.100:83",state="unknown"}', values: '1x20'}
    alert_rule_test:
      - eval_time: 2m
        alertname: IpvsHaClientsFail
        exp_alerts:
          - exp_labels: {cluster: lb, port: "10.9.0.100:80", severity: page}
            exp_annotations:
              summary: "lb: the connections to 10.9.0.100:80 keep failing"
              description: "ipvs-ha status has the counts, and the cause if it is known."
      - eval_time: 2m
        alertname: IpvsHaNoReplies
        exp_alerts:
          - exp_labels: {cluster: lb, port: "10.9.0.100:81", severity: ticket}
            exp_annotations:
              summary: "lb: requests to 10.9.0.100:81 get no reply"
              description: "Handshakes complete, so the program or the real servers probably hang. Long polls look the same."

  - name: one disk is nearly full, and a small one and a large one are not
    interval: 1m
    input_series:
      - {series: 'ipvs_ha_disk_free_bytes{cluster="lb",node="d1"}', values: '104857600x10'}
      - {series: 'ipvs_ha_disk_size_bytes{cluster="lb",node="d1"}', values: '10000000000x10'}
      - {series: 'ipvs_ha_disk_free_bytes{cluster="lb",node="d2"}', values: '10000000x10'}
      - {series: 'ipvs_ha_disk_size_bytes{cluster="lb",node="d2"}', values: '16000000x10'}
      - {series: 'ipvs_ha_disk_free_bytes{cluster="lb",node="d3"}', values: '5000000000x10'}
      - {series: 'ipvs_ha_disk_size_bytes{cluster="lb",node="d3"}', values: '100000000000x10'}
    alert_rule_test:
      - eval_time: 6m
        alertname: IpvsHaDiskNearlyFull
        exp_alerts:
          - exp_labels: {cluster: lb, node: d1, severity: ticket}
            exp_annotations:
              summary: "lb: the disk of d1 is nearly full"
              description: "Only 100MiB are free for the data directory. Delete other files there, or enlarge the disk."

  - name: no director serves
    interval: 15s
    input_series:
      - {series: 'ipvs_ha_serving{cluster="lb",node="d1"}', values: '1x8 0x40'}
      - {series: 'ipvs_ha_serving{cluster="lb",node="d2"}', values: '0x48'}
    alert_rule_test:
      - eval_time: 3m15s
        alertname: IpvsHaNobodyServes
        exp_alerts:
          - exp_labels: {cluster: lb, severity: page}
            exp_annotations:
              summary: "lb: no director serves"
              description: "Run ipvs-ha status on any node. It names the cause and the remedy."

  - name: all metrics of a cluster disappear
    interval: 15s
    input_series:
      - {series: 'ipvs_ha_serving{cluster="lb",node="d1"}', values: '1x8 stale'}
    alert_rule_test:
      - eval_time: 4m
        alertname: IpvsHaNobodyServes
        exp_alerts:
          - exp_labels: {cluster: lb, severity: page}
            exp_annotations:
              summary: "lb: no director serves"
              description: "Run ipvs-ha status on any node. It names the cause and the remedy."

  - name: only the active director reports a service without healthy destinations
    interval: 15s
    input_series:
      - {series: 'ipvs_ha_active{cluster="lb",node="d1"}', values: '1x20'}
      - {series: 'ipvs_ha_active{cluster="lb",node="d2"}', values: '0x20'}
      - {series: 'ipvs_ha_service_destinations{cluster="lb",node="d1",service="tcp://10.9.0.110:443",name="shop"}', values: '4x20'}
      - {series: 'ipvs_ha_service_destinations{cluster="lb",node="d2",service="tcp://10.9.0.110:443",name="shop"}', values: '4x20'}
      - {series: 'ipvs_ha_service_destinations_available{cluster="lb",node="d1",service="tcp://10.9.0.110:443",name="shop"}', values: '0x20'}
      - {series: 'ipvs_ha_service_destinations_available{cluster="lb",node="d2",service="tcp://10.9.0.110:443",name="shop"}', values: '0x20'}
      - {series: 'ipvs_ha_services_unavailable{cluster="lb",node="d1"}', values: '1x20'}
      - {series: 'ipvs_ha_metrics_omitted{cluster="lb",node="d1",scope="service"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 3m
        alertname: IpvsHaServiceUnavailable
        exp_alerts:
          - exp_labels: {cluster: lb, node: d1, severity: page, service: "tcp://10.9.0.110:443", name: shop}
            exp_annotations:
              summary: "lb: service tcp://10.9.0.110:443 shop has no healthy destination with a weight"
              description: "Run ipvs-ha health tcp://10.9.0.110:443. It shows why each destination is down."
      - {eval_time: 3m, alertname: IpvsHaServicesUnavailable}

  - name: a large table
    interval: 15s
    input_series:
      - {series: 'ipvs_ha_active{cluster="lb",node="d1"}', values: '1x20'}
      - {series: 'ipvs_ha_services_unavailable{cluster="lb",node="d1"}', values: '3x20'}
      - {series: 'ipvs_ha_metrics_omitted{cluster="lb",node="d1",scope="service"}', values: '20000x20'}
    alert_rule_test:
      - eval_time: 3m
        alertname: IpvsHaServicesUnavailable
        exp_alerts:
          - exp_labels: {cluster: lb, node: d1, severity: page}
            exp_annotations:
              summary: "lb: 3 services have no healthy destination with a weight"
              description: "Run ipvs-ha health. It lists the destinations that are down."

  - name: one of three voters is missing, and the leader changes all the time
    interval: 1m
    input_series:
      - {series: 'ipvs_ha_voters{cluster="lb",node="d1"}', values: '3x40'}
      - {series: 'ipvs_ha_failures_tolerated{cluster="lb",node="d1"}', values: '0x40'}
      - {series: 'ipvs_ha_voters{cluster="single",node="s1"}', values: '1x40'}
      - {series: 'ipvs_ha_failures_tolerated{cluster="single",node="s1"}', values: '0x40'}
      - {series: 'ipvs_ha_term{cluster="lb",node="d1"}', values: '7+1x40'}
    alert_rule_test:
      - eval_time: 20m
        alertname: IpvsHaNoFailureTolerated
        exp_alerts:
          - exp_labels: {cluster: lb, severity: ticket}
            exp_annotations:
              summary: "lb: the loss of one more node ends service and changes"
              description: "Start the missing node. If it is lost for good, see ipvs-ha members replace."
      - eval_time: 10m
        alertname: IpvsHaManyElections
        exp_alerts:
          - exp_labels: {cluster: lb, severity: ticket}
            exp_annotations:
              summary: "lb: 10 elections in 30 minutes"
              description: "ipvs-ha events has the cause of each failover."

  - name: one standby cannot compare its connections, and another one runs without connection sync
    interval: 1m
    input_series:
      - {series: 'ipvs_ha_connections_proven{cluster="lb",node="d1"}', values: '1x40'}
      - {series: 'ipvs_ha_connections_proven{cluster="lb",node="d2"}', values: '1x9 0x30'}
      - {series: 'ipvs_ha_connections_proven{cluster="nosync",node="d2"}', values: '0x40'}
      - {series: 'ipvs_ha_sync_daemon{cluster="lb",node="d1",state="backup"}', values: '0x40'}
      - {series: 'ipvs_ha_sync_daemon{cluster="lb",node="d2",state="backup"}', values: '1x40'}
      - {series: 'ipvs_ha_sync_daemon{cluster="nosync",node="d2",state="backup"}', values: '0x40'}
    alert_rule_test:
      - {eval_time: 15m, alertname: IpvsHaStandbyMayLackConnections}
      - eval_time: 25m
        alertname: IpvsHaStandbyMayLackConnections
        exp_alerts:
          - exp_labels: {cluster: lb, node: d2, severity: ticket}
            exp_annotations:
              summary: "lb: d2 may lack connections, which would end in a failover"
              description: "ipvs-ha status sync says why, with the remedy."

  - name: sync to d2 breaks, first for a moment; d3 is down, and d4 is drained
    interval: 1m
    input_series:
      - {series: 'ipvs_ha_sync_broken{cluster="lb",node="d1",peer="d2"}', values: '0 1 0x5 1x10'}
      - {series: 'ipvs_ha_sync_broken{cluster="lb",node="d1",peer="d3"}', values: '1x20'}
      - {series: 'ipvs_ha_sync_broken{cluster="lb",node="d1",peer="d4"}', values: '1x20'}
      - {series: 'ipvs_ha_drained{cluster="lb",node="d2"}', values: '0x20'}
      - {series: 'ipvs_ha_drained{cluster="lb",node="d4"}', values: '1x20'}
    alert_rule_test:
      - {eval_time: 1m, alertname: IpvsHaSyncBroken}
      - {eval_time: 6m, alertname: IpvsHaSyncBroken}
      - eval_time: 11m
        alertname: IpvsHaSyncBroken
        exp_alerts:
          - exp_labels: {cluster: lb, node: d1, peer: d2, severity: ticket}
            exp_annotations:
              summary: "lb: new connections of d1 do not reach d2, and would end in a failover"
              description: "ipvs-ha status sync says why, with the remedy."

  - name: one write in ten takes a second
    interval: 1m
    input_series:
      - {series: 'ipvs_ha_disk_write_seconds_bucket{cluster="lb",node="d1",le="0.5"}', values: '0+9x40'}
      - {series: 'ipvs_ha_disk_write_seconds_bucket{cluster="lb",node="d1",le="1"}', values: '0+10x40'}
      - {series: 'ipvs_ha_disk_write_seconds_bucket{cluster="lb",node="d1",le="+Inf"}', values: '0+10x40'}
      - {series: 'ipvs_ha_disk_write_seconds_bucket{cluster="lb",node="d2",le="0.5"}', values: '0+10x40'}
      - {series: 'ipvs_ha_disk_write_seconds_bucket{cluster="lb",node="d2",le="+Inf"}', values: '0+10x40'}
    alert_rule_test:
      - eval_time: 30m
        alertname: IpvsHaSlowDisk
        exp_alerts:
          - exp_labels: {cluster: lb, node: d1, severity: ticket}
            exp_annotations:
              summary: "lb: the disk of d1 is slow"
              description: "Some writes to the data directory take 950ms. Give the agent a faster disk, or remove other load from it."

  - name: a switchover, and later two primaries
    interval: 15s
    input_series:
      - {series: 'ipvs_ha_primary{cluster="db",node="d1"}', values: '1x8 0x10 1x20'}
      - {series: 'ipvs_ha_primary{cluster="db",node="d2"}', values: '0x7 1x32'}
    alert_rule_test:
      - {eval_time: 3m, alertname: IpvsHaTwoPrimaries}
      - eval_time: 8m
        alertname: IpvsHaTwoPrimaries
        exp_alerts:
          - exp_labels: {severity: page, cluster: db}
            exp_annotations:
              summary: "db: 2 directors are the primary"
              description: "ipvs-ha status names them. Demote all but one."

  - name: a pair is healthy for 20 minutes, and then loses d1
    interval: 1m
    input_series:
      - {series: 'ipvs_ha_serving{cluster="lb",node="d1"}', values: '1x20 stale'}
      - {series: 'ipvs_ha_serving{cluster="lb",node="d2"}', values: '0x20 1x20'}
      - {series: 'ipvs_ha_serving_alone{cluster="lb",node="d2"}', values: '0x20 1x20'}
      - {series: 'ipvs_ha_peer_heard{cluster="lb",node="d2"}', values: '1x20 0x20'}
      - {series: 'ipvs_ha_beacon_path_up{cluster="lb",node="d2",path="link eth0"}', values: '1x20 0x20'}
      - {series: 'ipvs_ha_voters{cluster="lb",node="d2"}', values: '2x41'}
      - {series: 'ipvs_ha_failures_tolerated{cluster="lb",node="d2"}', values: '0x41'}
    alert_rule_test:
      - {eval_time: 19m, alertname: IpvsHaNoFailureTolerated}
      - {eval_time: 19m, alertname: IpvsHaBeaconPathDown}
      - {eval_time: 25m, alertname: IpvsHaServesAlone} # a reboot
      - {eval_time: 35m, alertname: IpvsHaNobodyServes}
      - {eval_time: 35m, alertname: IpvsHaBeaconPathDown}
      - eval_time: 35m
        alertname: IpvsHaServesAlone
        exp_alerts:
          - exp_labels: {cluster: lb, node: d2, severity: ticket}
            exp_annotations:
              summary: "lb: d2 serves alone"
              description: "ipvs-ha status says why, with the remedy."

  - name: a pair lacks one heartbeat path
    interval: 1m
    input_series:
      - {series: 'ipvs_ha_peer_heard{cluster="lb",node="d2"}', values: '1x20'}
      - {series: 'ipvs_ha_beacon_path_up{cluster="lb",node="d2",path="link eth0"}', values: '0x20'}
      - {series: 'ipvs_ha_beacon_path_up{cluster="lb",node="d2",path="cluster port"}', values: '1x20'}
      - {series: 'ipvs_ha_beacon_path_up{cluster="lb",node="d2",path="gateway 10.9.0.1"}', values: '0x20'}
      - {series: 'ipvs_ha_faults{cluster="lb",node="d2",severity="attention"}', values: '1x14 0x5'}
    alert_rule_test:
      - {eval_time: 19m, alertname: IpvsHaBeaconPathDown}
      - eval_time: 11m
        alertname: IpvsHaBeaconPathDown
        exp_alerts:
          - exp_labels: {cluster: lb, node: d2, path: link eth0, severity: ticket}
            exp_annotations:
              summary: "lb: the heartbeat path link eth0 of d2 does not work"
              description: "ipvs-ha status says why. If the other paths fail too, both directors serve."

  - name: groups need no active director, but other addresses do
    interval: 15s
    input_series:
      - {series: 'ipvs_ha_serving{cluster="anycast",node="d1"}', values: '0x40'}
      - {series: 'ipvs_ha_table_groups{cluster="anycast",node="d1"}', values: '1x40'}
      - {series: 'ipvs_ha_table_vips{cluster="anycast",node="d1"}', values: '0x40'}
      - {series: 'ipvs_ha_serving{cluster="both",node="d1"}', values: '0x40'}
      - {series: 'ipvs_ha_table_groups{cluster="both",node="d1"}', values: '1x40'}
      - {series: 'ipvs_ha_table_vips{cluster="both",node="d1"}', values: '2x40'}
    alert_rule_test:
      - eval_time: 3m
        alertname: IpvsHaNobodyServes
        exp_alerts:
          - exp_labels: {cluster: both, severity: page}
            exp_annotations:
              summary: "both: no director serves"
              description: "Run ipvs-ha status on any node. It names the cause and the remedy."

  - name: a group is served, then in reserve, then withdrawn
    interval: 1m
    input_series:
      - {series: 'ipvs_ha_group_serving{cluster="lb",node="d1",group="edge"}', values: '1x4 0x10'}
      - {series: 'ipvs_ha_group_announced{cluster="lb",node="d1",group="edge"}', values: '1x9 0x5'}
      - {series: 'ipvs_ha_group_serving{cluster="lb",node="d2",group="edge"}', values: '0x15'}
      - {series: 'ipvs_ha_group_announced{cluster="lb",node="d2",group="edge"}', values: '0x15'}
    alert_rule_test:
      - {eval_time: 4m, alertname: IpvsHaGroupInReserve}
      - {eval_time: 9m, alertname: IpvsHaGroupWithdrawn}
      - {eval_time: 14m, alertname: IpvsHaGroupInReserve}
      - eval_time: 9m
        alertname: IpvsHaGroupInReserve
        exp_alerts:
          - exp_labels: {cluster: lb, group: edge, severity: page}
            exp_annotations:
              summary: "lb: only reserves carry group edge"
              description: "Run ipvs-ha status on any node. It says why for each director."
      - eval_time: 14m
        alertname: IpvsHaGroupWithdrawn
        exp_alerts:
          - exp_labels: {cluster: lb, group: edge, severity: page}
            exp_annotations:
              summary: "lb: no director announces group edge"
              description: "Run ipvs-ha status on any node. It says why for each director."

  - name: a serving director without packets is suspect only while the others get many connections
    interval: 1m
    input_series:
      - {series: 'ipvs_ha_group_serving{cluster="lb",node="d1",group="edge"}', values: '1x40'}
      - {series: 'ipvs_ha_group_serving{cluster="lb",node="d2",group="edge"}', values: '1x40'}
      - {series: 'ipvs_ha_group_serving{cluster="lb",node="d3",group="edge"}', values: '0x40'}
      - {series: 'ipvs_ha_group_packet_rate{cluster="lb",node="d1",group="edge"}', values: '9000x40'}
      - {series: 'ipvs_ha_group_packet_rate{cluster="lb",node="d2",group="edge"}', values: '0x40'}
      - {series: 'ipvs_ha_group_packet_rate{cluster="lb",node="d3",group="edge"}', values: '0x40'}
      - {series: 'ipvs_ha_group_connection_rate{cluster="lb",node="d1",group="edge"}', values: '9x19 10x20'}
    alert_rule_test:
      - {eval_time: 19m, alertname: IpvsHaDirectorGetsNoPackets}
      - eval_time: 35m
        alertname: IpvsHaDirectorGetsNoPackets
        exp_alerts:
          - exp_labels: {cluster: lb, node: d2, group: edge, severity: ticket}
            exp_annotations:
              summary: "lb: d2 serves group edge, but gets no packets"
              description: "Check its BGP session and export filter, and that the routers use several paths."

  - name: the kernel of a director that serves a group differs
    interval: 1m
    input_series:
      - {series: 'ipvs_ha_group_serving{cluster="lb",node="d2",group="edge"}', values: '1x5'}
      - {series: 'ipvs_ha_group_serving{cluster="lb",node="d3",group="edge"}', values: '0x5'}
      - {series: 'ipvs_ha_kernel_converged{cluster="lb",node="d2"}', values: '0x5'}
      - {series: 'ipvs_ha_kernel_converged{cluster="lb",node="d3"}', values: '0x5'}
    alert_rule_test:
      - eval_time: 4m
        alertname: IpvsHaKernelDiffers
        exp_alerts:
          - exp_labels: {cluster: lb, node: d2, severity: page}
            exp_annotations:
              summary: "lb: the kernel of the active director d2 does not match the table"
              description: "ipvs-ha status lists the objects and the kernel's errors. ipvs-ha drain moves the traffic to other directors."

  - name: the tracked program is dead on a director that serves
    interval: 15s
    input_series:
      - {series: 'ipvs_ha_serving{cluster="lb",node="d1"}', values: '1x20'}
      - {series: 'ipvs_ha_status{cluster="lb",node="d1",state="outage"}', values: '1x20'}
      - {series: 'ipvs_ha_status{cluster="lb",node="d2",state="outage"}', values: '1x20'}
      - {series: 'ipvs_ha_outage{cluster="lb",node="d1",code="tracked"}', values: '1x20'}
      - {series: 'ipvs_ha_outage{cluster="lb",node="d2",code="tracked"}', values: '1x20'}
    alert_rule_test:
      - eval_time: 1m
        alertname: IpvsHaOutage
        exp_alerts:
          - exp_labels: {cluster: lb, code: tracked, severity: page}
            exp_annotations:
              summary: "lb: outage, caused by the fault tracked"
              description: "Clients get nothing, or a VIP has two owners. The first lines of ipvs-ha status name the cause and the remedy."

  - name: one node that is cut off is no outage, but two owners that one node sees are
    interval: 15s
    input_series:
      - {series: 'ipvs_ha_status{cluster="lb",node="d1",state="outage"}', values: '1x80'}
      - {series: 'ipvs_ha_status{cluster="lb",node="d2",state="outage"}', values: '0x80'}
      - {series: 'ipvs_ha_status{cluster="lb",node="d1",state="ok"}', values: '0x80'}
      - {series: 'ipvs_ha_status{cluster="lb",node="d2",state="ok"}', values: '1x80'}
      - {series: 'ipvs_ha_outage{cluster="lb",node="d1",code="cut-off"}', values: '1x20 stale'}
      - {series: 'ipvs_ha_outage{cluster="lb",node="d1",code="two-owners"}', values: '_x21 1x59'}
    alert_rule_test:
      - {eval_time: 4m, alertname: IpvsHaOutage}
      - {eval_time: 4m, alertname: IpvsHaCheckFails}
      - eval_time: 7m
        alertname: IpvsHaOutage
        exp_alerts:
          - exp_labels: {cluster: lb, code: two-owners, severity: page}
            exp_annotations:
              summary: "lb: outage, caused by the fault two-owners"
              description: "Clients get nothing, or a VIP has two owners. The first lines of ipvs-ha status name the cause and the remedy."
      - eval_time: 16m
        alertname: IpvsHaCheckFails
        exp_alerts:
          - exp_labels: {cluster: lb, severity: ticket}
            exp_annotations:
              summary: "lb: ipvs-ha status --check fails"
              description: "Run it on each node. It lists the faults with their remedies."

  - name: a group with one owner moves, has none, and has two; an anycast group never has two owners
    interval: 30s
    input_series:
      - {series: 'ipvs_ha_group_serving{cluster="lb",node="d1",group="web"}', values: '1x4 1 0x4 0x4 1x4'}
      - {series: 'ipvs_ha_group_serving{cluster="lb",node="d2",group="web"}', values: '0x4 1 1x4 0x4 1x4'}
      - {series: 'ipvs_ha_group_announced{cluster="lb",node="d1",group="web"}', values: '1x4 1 0x4 0x4 1x4'}
      - {series: 'ipvs_ha_group_announced{cluster="lb",node="d2",group="web"}', values: '0x4 1 1x4 0x4 1x4'}
      - {series: 'ipvs_ha_group_one_owner{cluster="lb",node="d1",group="web"}', values: '1x20'}
      - {series: 'ipvs_ha_group_one_owner{cluster="lb",node="d2",group="web"}', values: '1x20'}
      - {series: 'ipvs_ha_group_serving{cluster="lb",node="d1",group="edge"}', values: '1x20'}
      - {series: 'ipvs_ha_group_serving{cluster="lb",node="d2",group="edge"}', values: '1x20'}
      - {series: 'ipvs_ha_group_announced{cluster="lb",node="d1",group="edge"}', values: '1x20'}
      - {series: 'ipvs_ha_group_announced{cluster="lb",node="d2",group="edge"}', values: '1x20'}
    alert_rule_test:
      - {eval_time: 2m45s, alertname: IpvsHaGroupTwoOwners}
      - {eval_time: 5m, alertname: IpvsHaGroupTwoOwners}
      - {eval_time: 5m, alertname: IpvsHaGroupWithdrawn}
      - {eval_time: 7m30s, alertname: IpvsHaGroupInReserve}
      - eval_time: 7m
        alertname: IpvsHaGroupWithdrawn
        exp_alerts:
          - exp_labels: {cluster: lb, group: web, severity: page}
            exp_annotations:
              summary: "lb: no director announces group web"
              description: "Run ipvs-ha status on any node. It says why for each director."
      - eval_time: 10m
        alertname: IpvsHaGroupTwoOwners
        exp_alerts:
          - exp_labels: {cluster: lb, group: web, severity: page}
            exp_annotations:
              summary: "lb: 2 directors own group web"
              description: "If they are a pair, they have lost all contact: repair the network, or stop one agent. Otherwise two clusters probably have the same name."

  - name: a group has two primaries and no standby
    interval: 1m
    input_series:
      - {series: 'ipvs_ha_group_primary{cluster="lb",node="d1",group="web"}', values: '1x30'}
      - {series: 'ipvs_ha_group_primary{cluster="lb",node="d2",group="web"}', values: '0x4 1x25'}
      - {series: 'ipvs_ha_group_eligible{cluster="lb",node="d1",group="web"}', values: '1x30'}
      - {series: 'ipvs_ha_group_eligible{cluster="lb",node="d2",group="web"}', values: '0x30'}
      - {series: 'ipvs_ha_group_primary{cluster="lb",node="d1",group="db"}', values: '0x30'}
      - {series: 'ipvs_ha_group_primary{cluster="lb",node="d2",group="db"}', values: '1x30'}
      - {series: 'ipvs_ha_group_eligible{cluster="lb",node="d1",group="db"}', values: '1x30'}
      - {series: 'ipvs_ha_group_eligible{cluster="lb",node="d2",group="db"}', values: '1x30'}
      - {series: 'ipvs_ha_eligible{cluster="lb",node="d1"}', values: '1x30'}
      - {series: 'ipvs_ha_eligible{cluster="lb",node="d2"}', values: '1x19 0x10'}
    alert_rule_test:
      - {eval_time: 4m, alertname: IpvsHaGroupTwoPrimaries}
      - {eval_time: 25m, alertname: IpvsHaGroupNoStandby}
      - eval_time: 7m
        alertname: IpvsHaGroupTwoPrimaries
        exp_alerts:
          - exp_labels: {cluster: lb, group: web, severity: page}
            exp_annotations:
              summary: "lb: 2 directors are the primary for group web"
              description: "ipvs-ha status names them. Demote all but one."
      - eval_time: 11m
        alertname: IpvsHaGroupNoStandby
        exp_alerts:
          - exp_labels: {cluster: lb, group: web, severity: ticket}
            exp_annotations:
              summary: "lb: no standby can take over group web"
              description: "ipvs-ha status says why each director is not eligible."

  - name: source NAT nears its limits
    interval: 1m
    input_series:
      - {series: 'ipvs_ha_snat_ports{cluster="lb",node="d1"}', values: '51000x4 58060.8x10'}
      - {series: 'ipvs_ha_snat_ports{cluster="lb",node="d2"}', values: '51000x4 58000x10'}
      - {series: 'ipvs_ha_snat_ports_limit{cluster="lb",node="d1"}', values: '64512x15'}
      - {series: 'ipvs_ha_snat_ports_limit{cluster="lb",node="d2"}', values: '64512x15'}
      - {series: 'ipvs_ha_conntrack_entries{cluster="lb",node="d1"}', values: '51000x4 58000x10'}
      - {series: 'ipvs_ha_conntrack_entries{cluster="lb",node="d2"}', values: '51000x4 57344x10'}
      - {series: 'ipvs_ha_conntrack_entries_limit{cluster="lb",node="d1"}', values: '262144x15'}
      - {series: 'ipvs_ha_conntrack_entries_limit{cluster="lb",node="d2"}', values: '65536x15'}
    alert_rule_test:
      - {eval_time: 6m, alertname: IpvsHaSNATPortsLow}
      - {eval_time: 6m, alertname: IpvsHaConntrackTableFilling}
      - eval_time: 8m
        alertname: IpvsHaSNATPortsLow
        exp_alerts:
          - exp_labels: {cluster: lb, severity: page}
            exp_annotations:
              summary: "lb: source NAT uses 90% of its ports for one server"
              description: "New connections fail near the limit. ipvs-ha status sync names the server, and how many source addresses it needs. Add them to snat, or add servers."
      - eval_time: 8m
        alertname: IpvsHaConntrackTableFilling
        exp_alerts:
          - exp_labels: {cluster: lb, node: d2, severity: page}
            exp_annotations:
              summary: "lb: the conntrack table of d2 is 87.5% full"
              description: "Near the limit, new connections fail, and a standby cannot take over. Raise net.netfilter.nf_conntrack_max on all directors."

  - name: another host keeps answering for a VIP
    interval: 1m
    input_series:
      - {series: 'ipvs_ha_vips_contested{cluster="lb",node="d1"}', values: '0 0 1 1 0'}
    alert_rule_test:
      - {eval_time: 1m, alertname: IpvsHaVIPContested}
      - eval_time: 2m
        alertname: IpvsHaVIPContested
        exp_alerts:
          - exp_labels: {cluster: lb, node: d1, severity: page}
            exp_annotations:
              summary: "lb: another host keeps answering for a virtual address of d1"
              description: "Clients may reach the wrong host. ipvs-ha status has the address and the MAC address of that host."
      - {eval_time: 4m, alertname: IpvsHaVIPContested}

  - name: one firewall stays closed, and another only for a moment
    interval: 1m
    input_series:
      - {series: 'ipvs_ha_firewall_closed{cluster="lb",node="d1",code="cluster-ports-closed"}', values: '0 1 0 0 0 0 1 0'}
      - {series: 'ipvs_ha_firewall_closed{cluster="lb",node="d2",code="vip-ports-closed"}', values: '0 1 1 1 1 1 1 0'}
    alert_rule_test:
      - {eval_time: 5m, alertname: IpvsHaFirewallClosed}
      - eval_time: 6m
        alertname: IpvsHaFirewallClosed
        exp_alerts:
          - exp_labels: {cluster: lb, node: d2, code: vip-ports-closed, severity: page}
            exp_annotations:
              summary: "lb: the firewall of d2 has the fault vip-ports-closed"
              description: "Clients or members cannot connect to it, at the latest after a failover or a restart. ipvs-ha status names the ports and the remedy."
      - {eval_time: 7m, alertname: IpvsHaFirewallClosed}

  - name: a second copy stays on one standby, and is stopped in time on another
    interval: 1m
    input_series:
      - {series: 'ipvs_ha_second_copies{cluster="lb",node="d2"}', values: '0 1 1 1 0'}
      - {series: 'ipvs_ha_second_copies{cluster="lb",node="d3"}', values: '0 1 0 0 0'}
    alert_rule_test:
      - {eval_time: 2m, alertname: IpvsHaSecondCopy}
      - eval_time: 3m
        alertname: IpvsHaSecondCopy
        exp_alerts:
          - exp_labels: {cluster: lb, node: d2, severity: page}
            exp_annotations:
              summary: "lb: a program that follows the VIPs also runs on the standby d2"
              description: "ipvs-ha status names it, and ipvs-ha hooks run stops it."
      - {eval_time: 4m, alertname: IpvsHaSecondCopy}

  - name: a drained director starts once, and then stays off
    interval: 1m
    input_series:
      - {series: 'ipvs_ha_directors_drained{cluster="lb",node="d1"}', values: '1x70'}
      - {series: 'ipvs_ha_term{cluster="lb",node="d1"}', values: '7x70'}
      - {series: 'ipvs_ha_term{cluster="lb",node="d2"}', values: '7 0 7'}
    alert_rule_test:
      - {eval_time: 10m, alertname: IpvsHaManyElections}
      - {eval_time: 59m, alertname: IpvsHaDrainedForLong}
      - eval_time: 61m
        alertname: IpvsHaDrainedForLong
        exp_alerts:
          - exp_labels: {cluster: lb, severity: ticket}
            exp_annotations:
              summary: "lb: a director has been drained for an hour"
              description: "ipvs-ha status names it. Finish the work and undrain it, or replace the host."
