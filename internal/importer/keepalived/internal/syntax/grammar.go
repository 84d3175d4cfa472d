package syntax

import "strings"

// block holds the keywords that keepalived 2.4 knows in a block. The value of a keyword is nil for a
// single line, values for a list in braces, or the block that it begins.
type block map[string]block

// values is a list of lines in braces, such as addresses.
var values = block{}

func Keywords(lists ...string) block {
	b := block{}
	for _, list := range lists {
		for word := range strings.FieldsSeq(list) {
			b[word] = nil
		}
	}
	return b
}

func (b block) has(keyword string) bool {
	_, known := b[keyword]
	return known
}

// with adds keywords that begin the block inner.
func (b block) with(inner block, names ...string) block {
	for _, name := range names {
		b[name] = inner
	}
	return b
}

const (
	timing     = "retry delay_before_retry warmup delay_loop alpha log_all_failures"
	connection = timing + " connect_ip connect_port bindto bind_port bind_if connect_timeout fwmark"
	notifying  = "notify_backup notify_master notify_fault notify_stop notify smtp_alert notify_priority_changes"
)

var urlBlock = Keywords("path digest status_code virtualhost regex regex_no_match regex_options regex_min_offset regex_max_offset regex_stack tls_compliant")

var httpBlock = Keywords(connection, "nb_get_retry virtualhost http_protocol enable_sni sni_name fast_recovery tls_compliant").with(urlBlock, "url")

var realServerBlock = Keywords(`weight lvs_method uthreshold lthreshold inhibit_on_failure notify_up notify_down alpha retry
	delay_before_retry warmup connect_timeout delay_loop smtp_alert virtualhost snmp_name`).
	with(httpBlock, "HTTP_GET", "SSL_GET").
	with(Keywords(connection), "TCP_CHECK", "PING_CHECK").
	with(Keywords(connection, "helo_name").with(Keywords(connection), "host"), "SMTP_CHECK").
	with(Keywords(connection, "type name"), "DNS_CHECK").
	with(Keywords(connection, "payload require_reply min_reply_length max_reply_length"), "UDP_CHECK").
	with(Keywords(timing, "misc_path misc_timeout misc_dynamic user"), "MISC_CHECK").
	with(Keywords("track_file weight"), "FILE_CHECK").
	with(Keywords("name alpha"), "BFD_CHECK")

var virtualServerBlock = Keywords(`ip_family retry delay_before_retry warmup connect_timeout delay_loop inhibit_on_failure
	lb_algo lvs_sched hashed ops flag-1 flag-2 flag-3 sh-port sh-fallback mh-port mh-fallback lb_kind lvs_method
	persistence_engine persistence_timeout persistence_granularity protocol ha_suspend smtp_alert virtualhost snmp_name
	alpha omega quorum_up quorum_down quorum hysteresis weight sorry_server sorry_server_inhibit sorry_server_lvs_method`).
	with(realServerBlock, "real_server")

// checkerRoot holds the keywords at the top level that keepalived's process for real servers reads.
var checkerRoot = Keywords().
	with(values, "virtual_server_group").
	with(virtualServerBlock, "virtual_server").
	with(Keywords("password ca certificate key"), "SSL")

var instanceBlock = Keywords(notifying, `use_vmac use_vmac_addr vmac_xmit_base use_ipvlan unicast_fault_no_peer check_unicast_src
	old_unicast_checksum native_ipv6 state interface vrf dont_track_primary mcast_src_ip unicast_src_ip mcast_dst_ip
	track_src_ip virtual_router_id unicast_ttl version priority advert_int no_virtual_ipaddress promote_secondaries
	linkbeat_use_polling v3_checksum_as_v2 accept no_accept skip_check_adv_addr strict_mode preempt nopreempt preempt_delay
	debug notify_deleted notify_master_rx_lower_pri lvs_sync_daemon_interface garp_master_delay garp_master_refresh
	garp_master_repeat garp_master_refresh_repeat garp_lower_prio_delay garp_lower_prio_repeat down_timer_adverts
	timer_expired_backup thread_timer_expired garp_extra_if vmac_garp_intvl lower_prio_no_advert higher_prio_send_advert
	owner_ignore_adverts kernel_rx_buf_size`).
	with(values, "unicast_peer", "track_interface", "track_script", "track_file", "track_process", "track_bfd",
		"virtual_ipaddress", "virtual_ipaddress_excluded", "virtual_routes", "virtual_rules").
	with(Keywords("auth_type auth_pass"), "authentication").
	with(Keywords("key active_key time_window anti_replay mode"), "auth_hmac")

var syncGroupBlock = Keywords(notifying, "global_tracking sync_group_tracking_weight").
	with(values, "group", "track_interface", "track_script", "track_file", "track_process", "track_bfd")

var globalBlock = Keywords(`process_names process_name vrrp_process_name checker_process_name lvs_process_name bfd_process_name
	use_symlink_paths set_supplementary_groups router_id notification_email_from smtp_server smtp_helo_name smtp_connect_timeout
	smtp_alert startup_script startup_script_timeout shutdown_script shutdown_script_timeout max_auto_priority
	min_auto_priority_delay smtp_alert_vrrp smtp_alert_checker checker_log_all_failures dynamic_interfaces no_email_faults
	default_interface disable_local_igmp v3_checksum_as_v2 lvs_timeouts lvs_flush lvs_flush_on_stop lvs_flush_onstop
	lvs_sync_daemon vrrp_mcast_group4 vrrp_mcast_group6 vrrp_garp_master_delay vrrp_garp_master_repeat vrrp_garp_master_refresh
	vrrp_garp_master_refresh_repeat vrrp_garp_lower_prio_delay vrrp_garp_lower_prio_repeat vrrp_down_timer_adverts
	vrrp_garp_interval vrrp_gna_interval vrrp_min_garp vrrp_garp_extra_if vrrp_vmac_garp_intvl vrrp_lower_prio_no_advert
	vrrp_higher_prio_send_advert vrrp_version vrrp_iptables vrrp_ipsets nftables nftables_priority nftables_ifindex
	vrrp_check_unicast_src vrrp_skip_check_adv_addr vrrp_strict vrrp_priority vrrp_no_swap vrrp_rt_priority vrrp_cpu_affinity
	vrrp_rlimit_rttime vrrp_rlimit_rtime nftables_ipvs nftables_ipvs_priority nftables_ipvs_start_fwmark nftables_counters
	notify_fifo notify_fifo_script vrrp_notify_fifo vrrp_notify_fifo_script vrrp_notify_priority_changes
	fifo_write_vrrp_states_on_reload lvs_notify_fifo lvs_notify_fifo_script checker_priority checker_no_swap checker_rt_priority
	checker_cpu_affinity checker_rlimit_rttime checker_rlimit_rtime bfd_priority bfd_no_swap bfd_rt_priority bfd_cpu_affinity
	bfd_rlimit_rttime bfd_rlimit_rtime snmp_socket enable_traps enable_snmp_vrrp enable_snmp_keepalived enable_snmp_rfc
	enable_snmp_rfcv2 enable_snmp_rfcv3 enable_snmp_checker snmp_vs_stats_update_interval snmp_rs_stats_update_interval
	enable_dbus dbus_service_name dbus_no_interface_name script_user enable_script_security vrrp_netlink_cmd_rcv_bufs
	vrrp_netlink_cmd_rcv_bufs_force vrrp_netlink_monitor_rcv_bufs vrrp_netlink_monitor_rcv_bufs_force process_monitor_rcv_bufs
	process_monitor_rcv_bufs_force lvs_netlink_cmd_rcv_bufs lvs_netlink_cmd_rcv_bufs_force lvs_netlink_monitor_rcv_bufs
	lvs_netlink_monitor_rcv_bufs_force rs_init_notifies no_checker_emails vrrp_rx_bufs_policy vrrp_rx_bufs_multiplier
	vrrp_startup_delay vrrp_delay_after_boot log_unknown_vrids vrrp_owner_ignore_adverts vmac_prefix vmac_addr_prefix umask
	random_seed reload_check_config reload_time_file reload_repeat reload_file include_check config_save_dir
	tmp_config_directory data_use_instance json_version iproute_usr_dir iproute_etc_dir state_dump_file stats_dump_file
	json_dump_file`).with(values, "notification_email")

var trackFileBlock = Keywords("file weight init_file")

// routerRoot holds the keywords at the top level that keepalived's VRRP process reads.
var routerRoot = Keywords(`linkbeat_use_polling net_namespace net_namespace_ipvs namespace_with_ipsets use_pid_dir instance
	child_wait_time`).
	with(globalBlock, "global_defs").
	with(values, "static_ipaddress", "static_routes", "static_rules", "linkbeat_interfaces", "interface_up_down_delays").
	with(Keywords().with(values, "group"), "track_group").
	with(syncGroupBlock, "vrrp_sync_group").
	with(Keywords("garp_interval gna_interval interface").with(values, "interfaces"), "garp_group").
	with(instanceBlock, "vrrp_instance").
	with(Keywords("script interval timeout weight rise fall user init_fail"), "vrrp_script").
	with(Keywords("process param_match weight quorum quorum_max delay terminate_delay fork_delay full_command"), "vrrp_track_process").
	with(trackFileBlock, "vrrp_track_file", "track_file").
	with(Keywords("neighbour_ip source_ip min_rx min_tx idle_tx multiplier passive ttl hoplimit max_hops weight"), "bfd_instance")

// noArguments are the keywords after which keepalived reads nothing on their line.
var noArguments = Keywords(`global_defs notification_email group unicast_peer track_interface track_script track_process track_bfd
	virtual_ipaddress virtual_ipaddress_excluded virtual_routes virtual_rules static_ipaddress static_routes static_rules SSL url host
	HTTP_GET SSL_GET TCP_CHECK PING_CHECK SMTP_CHECK DNS_CHECK UDP_CHECK MISC_CHECK FILE_CHECK BFD_CHECK
	ops flag-1 flag-2 flag-3 sh-port sh-fallback mh-port mh-fallback omega sorry_server_inhibit regex_no_match misc_dynamic
	init_fail full_command rs_init_notifies no_email_faults no_checker_emails`)

// severalArguments are the keywords of which a converter may read fewer arguments than keepalived does.
var severalArguments = Keywords(`user script_user process init_file smtp_server require_reply notify_fifo vrrp_notify_fifo lvs_notify_fifo
	use_vmac use_ipvlan`)
