# Alert rules for Prometheus. Alerts with severity "page" mean that clients are affected, or will be at the
# next failure. Those with severity "ticket" can wait for working hours. A failover raises none of them.
groups:
  - name: ipvs-ha
    rules:
      - alert: IpvsHaOutage
        # The first line of ipvs-ha status. A node that is cut off sees an outage that the others do not have, so all
        # must agree. But two owners may be visible from one side only.
        expr: >
          max by (cluster, code) (ipvs_ha_outage) and on (cluster) min by (cluster) (ipvs_ha_status{state="outage"}) == 1
          or max by (cluster, code) (ipvs_ha_outage{code="two-owners"})
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.cluster }}: outage, caused by the fault {{ $labels.code }}"
          description: "Clients get nothing, or a VIP has two owners. The first lines of ipvs-ha status name the cause and the remedy."
      - alert: IpvsHaClientsFail
        # The director has already watched the port for about 15 s.
        expr: max by (cluster, port) (ipvs_ha_port_clients{state=~"not served|partly served"})
        for: 15s
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.cluster }}: the connections to {{ $labels.port }} keep failing"
          description: "ipvs-ha status has the counts, and the cause if it is known."
      - alert: IpvsHaNoReplies
        # Long polls look the same. If the clients give up, IpvsHaClientsFail pages.
        expr: max by (cluster, port) (ipvs_ha_port_clients{state="no replies"})
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.cluster }}: requests to {{ $labels.port }} get no reply"
          description: "Handshakes complete, so the program or the real servers probably hang. Long polls look the same."
      - alert: IpvsHaCheckFails
        expr: min by (cluster) (ipvs_ha_status{state="ok"}) == 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.cluster }}: ipvs-ha status --check fails"
          description: "Run it on each node. It lists the faults with their remedies."
      - alert: IpvsHaNobodyServes
        # Groups of anycast addresses need no active director. The last part is for a cluster whose metrics have all disappeared.
        expr: >
          max by (cluster) (ipvs_ha_serving) == 0
          unless (max by (cluster) (ipvs_ha_table_groups) > 0 and max by (cluster) (ipvs_ha_table_vips) == 0)
          or (max by (cluster) (max_over_time(ipvs_ha_serving[15m])) unless max by (cluster) (ipvs_ha_serving))
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.cluster }}: no director serves"
          description: "Run ipvs-ha status on any node. It names the cause and the remedy."
      - alert: IpvsHaGroupWithdrawn
        # A group with one owner has none, or no director announces an anycast group.
        expr: max by (cluster, group) (ipvs_ha_group_announced) == 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.cluster }}: no director announces group {{ $labels.group }}"
          description: "Run ipvs-ha status on any node. It says why for each director."
      - alert: IpvsHaGroupTwoOwners
        expr: sum by (cluster, group) (ipvs_ha_group_serving and on (cluster, node, group) ipvs_ha_group_one_owner == 1) > 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $value }} directors own group {{ $labels.group }}"
          description: "If they are a pair, they have lost all contact: repair the network, or stop one agent. Otherwise two clusters probably have the same name."
      - alert: IpvsHaGroupTwoPrimaries
        expr: sum by (cluster, group) (ipvs_ha_group_primary) > 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $value }} directors are the primary for group {{ $labels.group }}"
          description: "ipvs-ha status names them. Demote all but one."
      - alert: IpvsHaGroupNoStandby
        # IpvsHaNoStandby tells of a fault that counts for all groups.
        expr: >
          sum by (cluster, group) (ipvs_ha_group_eligible) < 2 and count by (cluster, group) (ipvs_ha_group_eligible) > 1
          unless on (cluster) sum by (cluster) (ipvs_ha_eligible) < 2
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.cluster }}: no standby can take over group {{ $labels.group }}"
          description: "ipvs-ha status says why each director is not eligible."
      - alert: IpvsHaGroupInReserve
        expr: max by (cluster, group) (ipvs_ha_group_serving) == 0 and max by (cluster, group) (ipvs_ha_group_announced) == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.cluster }}: only reserves carry group {{ $labels.group }}"
          description: "Run ipvs-ha status on any node. It says why for each director."
      - alert: IpvsHaDirectorGetsNoPackets
        # Routers spread flows. With few of them, a director may get none by chance.
        expr: >
          ipvs_ha_group_packet_rate == 0 and ipvs_ha_group_serving == 1
          and on (cluster, group) sum by (cluster, group) (ipvs_ha_group_connection_rate) >= 5 * sum by (cluster, group) (ipvs_ha_group_serving)
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.node }} serves group {{ $labels.group }}, but gets no packets"
          description: "Check its BGP session and export filter, and that the routers use several paths."
      - alert: IpvsHaTwoActiveDirectors
        expr: sum by (cluster) (ipvs_ha_active) > 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $value }} directors are active"
          description: "If they are a pair, they have lost all contact: repair the network, or stop one agent. Otherwise two clusters probably have the same name. Compare ipvs-ha members on the active directors, and stop the cluster that should not run."
      - alert: IpvsHaTwoPrimaries
        expr: sum by (cluster) (ipvs_ha_primary) > 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $value }} directors are the primary"
          description: "ipvs-ha status names them. Demote all but one."
      - alert: IpvsHaServiceUnavailable
        expr: >
          ipvs_ha_service_destinations_available == 0 and ipvs_ha_service_destinations > 0
          and on (cluster, node) ipvs_ha_active == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.cluster }}: service {{ $labels.service }} {{ $labels.name }} has no healthy destination with a weight"
          description: "Run ipvs-ha health {{ $labels.service }}. It shows why each destination is down."
      - alert: IpvsHaServicesUnavailable
        # For large tables, whose services have no metrics of their own.
        expr: >
          ipvs_ha_services_unavailable > 0
          and on (cluster, node) ipvs_ha_metrics_omitted{scope="service"} > 0
          and on (cluster, node) ipvs_ha_active == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $value }} services have no healthy destination with a weight"
          description: "Run ipvs-ha health. It lists the destinations that are down."
      - alert: IpvsHaKernelDiffers
        expr: ipvs_ha_kernel_converged == 0 and on (cluster, node) (ipvs_ha_active == 1 or ipvs_ha_group_serving == 1)
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.cluster }}: the kernel of the active director {{ $labels.node }} does not match the table"
          description: "ipvs-ha status lists the objects and the kernel's errors. ipvs-ha drain moves the traffic to other directors."
      - alert: IpvsHaNoStandby
        expr: sum by (cluster) (ipvs_ha_eligible) < 2 and count by (cluster) (ipvs_ha_eligible) > 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.cluster }}: no standby can take over"
          description: "ipvs-ha status says why each director is not eligible."
      - alert: IpvsHaDrainedForLong
        # Every node counts the drained directors, so this works while they are off.
        expr: max by (cluster) (ipvs_ha_directors_drained) > 0
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.cluster }}: a director has been drained for an hour"
          description: "ipvs-ha status names it. Finish the work and undrain it, or replace the host."
      - alert: IpvsHaStandbyMayLackConnections
        expr: ipvs_ha_connections_proven == 0 and on (cluster, node) ipvs_ha_sync_daemon{state="backup"} == 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.node }} may lack connections, which would end in a failover"
          description: "ipvs-ha status sync says why, with the remedy."
      - alert: IpvsHaSyncBroken
        # A peer that is down has other alerts, and a drained one is being worked on.
        expr: >
          ipvs_ha_sync_broken == 1
          and on (cluster, peer) label_replace(ipvs_ha_drained == 0, "peer", "$1", "node", "(.*)")
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.cluster }}: new connections of {{ $labels.node }} do not reach {{ $labels.peer }}, and would end in a failover"
          description: "ipvs-ha status sync says why, with the remedy."
      - alert: IpvsHaSNATPortsLow
        # The standbys have the owner's entries.
        expr: max by (cluster) (ipvs_ha_snat_ports / ipvs_ha_snat_ports_limit) >= 0.8
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.cluster }}: source NAT uses {{ $value | humanizePercentage }} of its ports for one server"
          description: "New connections fail near the limit. ipvs-ha status sync names the server, and how many source addresses it needs. Add them to snat, or add servers."
      - alert: IpvsHaConntrackTableFilling
        expr: ipvs_ha_conntrack_entries / ipvs_ha_conntrack_entries_limit >= 0.8
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.cluster }}: the conntrack table of {{ $labels.node }} is {{ $value | humanizePercentage }} full"
          description: "Near the limit, new connections fail, and a standby cannot take over. Raise net.netfilter.nf_conntrack_max on all directors."
      - alert: IpvsHaNoFailureTolerated
        expr: min by (cluster) (ipvs_ha_failures_tolerated) < 1 and max by (cluster) (ipvs_ha_voters) > 2
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.cluster }}: the loss of one more node ends service and changes"
          description: "Start the missing node. If it is lost for good, see ipvs-ha members replace."
      - alert: IpvsHaServesAlone
        expr: ipvs_ha_serving_alone == 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.node }} serves alone"
          description: "ipvs-ha status says why, with the remedy."
      - alert: IpvsHaBeaconPathDown
        # No path reaches a peer that is down, and many gateways do not route between the two. A link path that has never worked is only a note.
        expr: >-
          ipvs_ha_beacon_path_up{path!~"gateway.*"} == 0 and on (cluster, node) ipvs_ha_peer_heard == 1
          unless on (cluster, node) ipvs_ha_faults{severity="attention"} == 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.cluster }}: the heartbeat path {{ $labels.path }} of {{ $labels.node }} does not work"
          description: "ipvs-ha status says why. If the other paths fail too, both directors serve."
      - alert: IpvsHaNeedsAttention
        expr: max by (cluster, node) (ipvs_ha_faults{severity="attention"}) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $labels.node }} has {{ $value }} faults that need attention"
          description: "ipvs-ha status lists them with their remedies."
      - alert: IpvsHaFirewallClosed
        expr: ipvs_ha_firewall_closed == 1
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.cluster }}: the firewall of {{ $labels.node }} has the fault {{ $labels.code }}"
          description: "Clients or members cannot connect to it, at the latest after a failover or a restart. ipvs-ha status names the ports and the remedy."
      - alert: IpvsHaSecondCopy
        expr: ipvs_ha_second_copies > 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.cluster }}: a program that follows the VIPs also runs on the standby {{ $labels.node }}"
          description: "ipvs-ha status names it, and ipvs-ha hooks run stops it."
      - alert: IpvsHaManyElections
        # A node exports 0 until it has joined.
        expr: max by (cluster) (max_over_time(ipvs_ha_term[30m])) - min by (cluster) (min_over_time((ipvs_ha_term > 0)[30m:1m])) > 3
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $value }} elections in 30 minutes"
          description: "ipvs-ha events has the cause of each failover."
      - alert: IpvsHaSlowDisk
        # An agent stops when a write takes more than 2 s.
        expr: histogram_quantile(0.99, sum by (cluster, node, le) (rate(ipvs_ha_disk_write_seconds_bucket[15m]))) > 0.5
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.cluster }}: the disk of {{ $labels.node }} is slow"
          description: "Some writes to the data directory take {{ $value | humanizeDuration }}. Give the agent a faster disk, or remove other load from it."
      - alert: IpvsHaDiskNearlyFull
        # The rule of the fault disk-low. A small disk passes while a tenth of it is free.
        expr: ipvs_ha_disk_free_bytes < 256 * 1024 * 1024 and ipvs_ha_disk_free_bytes < ipvs_ha_disk_size_bytes / 10
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.cluster }}: the disk of {{ $labels.node }} is nearly full"
          description: "Only {{ $value | humanize1024 }}B are free for the data directory. Delete other files there, or enlarge the disk."
      - alert: IpvsHaVIPConflict
        expr: increase(ipvs_ha_vip_conflicts_total[10m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.cluster }}: another host announces a virtual address of {{ $labels.node }}"
          description: "ipvs-ha events has the address and the MAC address of the host."
      - alert: IpvsHaVIPContested
        # The agent has already waited for a minute.
        expr: ipvs_ha_vips_contested > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.cluster }}: another host keeps answering for a virtual address of {{ $labels.node }}"
          description: "Clients may reach the wrong host. ipvs-ha status has the address and the MAC address of that host."
      - alert: IpvsHaKernelChangedByOthers
        expr: increase(ipvs_ha_kernel_repairs_total[1h]) > 10
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.cluster }}: another program keeps changing the kernel table of {{ $labels.node }}"
          description: "Look for keepalived, ldirectord and cron jobs that run ipvsadm on that host."
