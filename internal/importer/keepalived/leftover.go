package keepalived

import (
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived/internal/syntax"
)

// dropped holds the keywords that have no meaning in ipvs-ha, and where they are.
type dropped struct {
	names []string
	first line
}

// meaningless are keywords that only tune VRRP, its announcements or keepalived's own processes, or that ask
// for what ipvs-ha always does. One note lists them all.
var meaningless = syntax.Keywords(`advert_int authentication auth_hmac version unicast_ttl unicast_fault_no_peer
	mcast_dst_ip check_unicast_src native_ipv6 accept debug skip_check_adv_addr
	garp_master_delay garp_master_refresh garp_master_repeat garp_master_refresh_repeat garp_lower_prio_delay
	garp_lower_prio_repeat garp_extra_if vmac_garp_intvl down_timer_adverts timer_expired_backup thread_timer_expired
	lower_prio_no_advert higher_prio_send_advert owner_ignore_adverts kernel_rx_buf_size old_unicast_checksum v3_checksum_as_v2
	linkbeat_use_polling linkbeat_interfaces no_virtual_ipaddress promote_secondaries vmac_xmit_base
	warmup fast_recovery log_all_failures hashed omega snmp_name child_wait_time use_pid_dir instance namespace_with_ipsets tls_compliant
	regex_stack`,

	// global_defs
	`process_names process_name vrrp_process_name checker_process_name lvs_process_name bfd_process_name use_symlink_paths
	router_id startup_script_timeout shutdown_script_timeout
	max_auto_priority min_auto_priority_delay checker_log_all_failures dynamic_interfaces disable_local_igmp
	vrrp_mcast_group4 vrrp_mcast_group6 vrrp_garp_master_delay vrrp_garp_master_repeat vrrp_garp_master_refresh
	vrrp_garp_master_refresh_repeat vrrp_garp_lower_prio_delay vrrp_garp_lower_prio_repeat vrrp_down_timer_adverts
	vrrp_garp_extra_if vrrp_vmac_garp_intvl vrrp_lower_prio_no_advert
	vrrp_higher_prio_send_advert vrrp_version vrrp_iptables vrrp_ipsets nftables nftables_priority nftables_ifindex
	vrrp_check_unicast_src vrrp_skip_check_adv_addr vrrp_priority vrrp_no_swap vrrp_rt_priority vrrp_cpu_affinity
	vrrp_rlimit_rttime vrrp_rlimit_rtime nftables_ipvs_priority nftables_ipvs_start_fwmark nftables_counters
	fifo_write_vrrp_states_on_reload checker_priority checker_no_swap checker_rt_priority checker_cpu_affinity
	checker_rlimit_rttime checker_rlimit_rtime bfd_priority bfd_no_swap bfd_rt_priority bfd_cpu_affinity bfd_rlimit_rttime
	bfd_rlimit_rtime snmp_socket snmp_vs_stats_update_interval snmp_rs_stats_update_interval dbus_service_name
	dbus_no_interface_name enable_script_security vrrp_netlink_cmd_rcv_bufs vrrp_netlink_cmd_rcv_bufs_force
	vrrp_netlink_monitor_rcv_bufs vrrp_netlink_monitor_rcv_bufs_force process_monitor_rcv_bufs process_monitor_rcv_bufs_force
	lvs_netlink_cmd_rcv_bufs lvs_netlink_cmd_rcv_bufs_force lvs_netlink_monitor_rcv_bufs lvs_netlink_monitor_rcv_bufs_force
	vrrp_rx_bufs_policy vrrp_rx_bufs_multiplier log_unknown_vrids vrrp_owner_ignore_adverts vmac_prefix vmac_addr_prefix
	random_seed reload_check_config reload_file include_check config_save_dir tmp_config_directory data_use_instance
	json_version iproute_usr_dir iproute_etc_dir state_dump_file stats_dump_file json_dump_file`)

const (
	noSNMP     = "there is no SNMP; use the metrics, or ipvs-ha status -o json"
	noVMAC     = "there are no virtual MAC addresses; gratuitous ARP tells the network about the move"
	strictVRRP = "keepalived then drops packets to the VIPs that no virtual server takes, unless the priority is 255. Here the host accepts them; if you want them dropped, add a firewall rule"
	noDelay    = "an agent takes the VIPs as soon as it is fit; to wait for something, track it"
	noPriority = "priorities do not change here, so nothing reports them"
	noWeights  = "a failure does not change a priority. It makes this director ineligible for all VIPs"
	oneUser    = "the unit ipvs-ha-checker sets the user, the groups and the umask of all commands"
)

type remedy struct {
	kind Kind
	text string
}

// remedies name the alternatives to keywords without an equivalent.
var remedies = map[string]remedy{
	"startup_script":          {Todo, "run systemctl edit ipvs-ha, and add ExecStartPre=+-SCRIPT under [Service]. Without the +, the script runs in the agent's sandbox, and without the -, the agent does not start if the script fails"},
	"shutdown_script":         {Todo, "run systemctl edit ipvs-ha, and add ExecStopPost=+-SCRIPT under [Service]. Without the +, the script runs in the agent's sandbox. keepalived would run the script at the takeover, so before you stop it, comment this line out, and run systemctl reload keepalived"},
	"nftables_ipvs":           {Differs, "keepalived makes one fwmark service for each group; the table has a service for each address"},
	"enable_snmp_vrrp":        {Lost, noSNMP},
	"enable_snmp_rfc":         {Lost, noSNMP},
	"enable_snmp_checker":     {Lost, noSNMP},
	"enable_snmp_keepalived":  {Lost, noSNMP},
	"static_ipaddress":        {Todo, "configure the addresses in the network settings of the host"},
	"static_routes":           {Todo, "configure the routes in the network settings of the host"},
	"static_rules":            {Todo, "configure the rules in the network settings of the host"},
	"use_vmac":                {Lost, noVMAC},
	"use_vmac_addr":           {Lost, noVMAC},
	"use_ipvlan":              {Lost, "VIPs are on the interface itself"},
	"vrf":                     {Lost, "run the agent in the VRF with ip vrf exec"},
	"net_namespace":           {Todo, "create the namespace at boot. Then run systemctl edit for ipvs-ha and for ipvs-ha-checker, and add NetworkNamespacePath=/run/netns/NAME under [Service]. Put ip netns exec NAME before each import with --peer or --join. keepalived's pid files, which the takeover needs, are in /run/keepalived/NAME"},
	"net_namespace_ipvs":      {Lost, "VIPs and services are in one network namespace"},
	"sorry_server_inhibit":    {Differs, "when_down of the service decides for backups too"},
	"virtual_server_group":    {Ignored, "no virtual_server uses this group"},
	"bind_port":               {Lost, "the source port of checks cannot be set"},
	"regex_min_offset":        {Lost, "the regular expression matches anywhere in the first 64 KiB"},
	"regex_max_offset":        {Lost, "the regular expression matches anywhere in the first 64 KiB"},
	"bfd_instance":            {Lost, "there is no BFD; track: [{gateway: ADDRESS}] pings the other side"},
	"track_group":             {Lost, "static addresses are not tracked"},
	"persistence_granularity": {Lost, "the value is not valid"},
}

// differences are the remedies for keywords that change how keepalived itself behaves.
var differences = map[string]remedy{
	"enable_snmp_rfcv2":            {Lost, noSNMP},
	"enable_snmp_rfcv3":            {Lost, noSNMP},
	"enable_traps":                 {Lost, noSNMP},
	"enable_dbus":                  {Lost, "there is no D-Bus interface; use the API"},
	"no_accept":                    {Lost, "the host accepts packets to its VIPs; drop those that no service takes with a firewall rule"},
	"vrrp_strict":                  {Differs, strictVRRP},
	"strict_mode":                  {Differs, strictVRRP},
	"dont_track_primary":           {Differs, "a director is ineligible while an interface of its VIPs is down"},
	"track_src_ip":                 {Differs, "a director that loses cluster.address loses contact with the others, which then take over"},
	"interface_up_down_delays":     {Differs, "the agent chooses how long it waits after an interface goes down or up"},
	"vrrp_startup_delay":           {Differs, noDelay},
	"vrrp_delay_after_boot":        {Differs, noDelay},
	"notify_priority_changes":      {Differs, noPriority},
	"vrrp_notify_priority_changes": {Differs, noPriority},
	"global_tracking":              {Differs, noWeights},
	"sync_group_tracking_weight":   {Differs, noWeights},
	"lvs_flush":                    {Differs, "the agent leaves other programs' services in the kernel, and reports them"},
	"lvs_flush_on_stop":            {Differs, "an agent that stops leaves the table in the kernel"},
	"lvs_flush_onstop":             {Differs, "an agent that stops leaves the table in the kernel"},
	"reload_time_file":             {Lost, "nothing applies a table at a set time; run ipvs-ha apply from a timer"},
	"script_user":                  {Differs, oneUser},
	"set_supplementary_groups":     {Differs, oneUser},
	"umask":                        {Differs, oneUser},
	"preempt_delay":                {Differs, "the VIPs do not move back by themselves"},
	"ha_suspend":                   {Differs, "standby directors check the real servers too, so that they know them when they take over"},
	"alpha":                        {Differs, "keepalived gives a server no connections after its own start, until the server has passed its checks. Here the results of checks outlive a restart. With inhibit_on_failure, the servers of a new service get connections at once"},
	"http_protocol":                {Differs, "checks speak HTTP/1.1"},
}

// leftovers notes all statements that no converter has used, so that nothing is lost silently.
func (c *converter) leftovers(root *statement) {
	for _, s := range root.Body {
		c.leftover(s)
	}
}

// noteDropped adds the note that sums up the keywords without a meaning here.
func (c *converter) noteDropped() {
	if d := c.dropped; len(d.names) > 0 {
		slices.Sort(d.names)
		c.notes.add(Dropped, d.first, "", "%s", strings.Join(d.names, ", "))
	}
}

func (c *converter) leftover(s *statement) {
	name := s.Keyword()
	remedy, hasRemedy := remedies[name]
	difference, differs := differences[name]
	_, drop := meaningless[name]
	switch {
	case s.Done:
		c.leftoverWords(s)
		markRepeated(s)
		for _, inner := range s.Body {
			c.leftover(inner)
		}
	case hasRemedy:
		c.notes.add(remedy.kind, s.Line, name, "%s", remedy.text)
	case differs && isOff(s), drop:
		c.drop(s)
	case differs:
		c.notes.add(difference.kind, s.Line, strings.TrimSpace(name+" "+s.Rest()), "%s", difference.text)
	default:
		c.notes.add(Lost, s.Line, name, "there is no equivalent")
	}
}

// settings are keywords of which a block has one value, the last.
var settings = syntax.Keywords("weight delay_loop connect_timeout connect_port delay_before_retry retry protocol persistence_timeout priority interface virtual_router_id")

// markRepeated finds the settings that a later line of the block overrides.
func markRepeated(block *statement) {
	if len(block.Body) < 2 {
		return
	}
	last := map[string]*statement{}
	for _, s := range slices.Backward(block.Body) {
		if _, single := settings[s.Keyword()]; single && !s.Listed {
			if s.Again = last[s.Keyword()]; s.Again == nil {
				last[s.Keyword()] = s
			}
		}
	}
}

// leftoverWords notes the arguments of a converted statement that the converter has not read.
func (c *converter) leftoverWords(s *statement) {
	unread := s.Unread()
	name := s.Keyword()
	_, drop := meaningless[name]
	difference, differs := differences[name]
	switch text := strings.Join(unread, " "); {
	case s.Again != nil && s.Again.Peek() != s.Peek():
		c.notes.add(Ignored, s.Line, name, "the block sets it again, and the last valid value counts")
	case s.Again != nil:
	case len(unread) == 0:
	case s.Listed:
		c.notes.add(Lost, s.Line, s.In, "%q after %s is not converted", text, name)
	case drop:
		c.drop(s)
	case s.ReadsNoMore():
		c.notes.add(Ignored, s.Line, name, "keepalived ignores %q at the end of the line", text)
	case differs:
		c.notes.add(difference.kind, s.Line, strings.TrimSpace(name+" "+s.Rest()), "%s", difference.text)
	default:
		c.notes.add(Lost, s.Line, name, "%q is not converted", text)
	}
}

func isOff(s *statement) bool { return slices.Contains([]string{"false", "off", "no"}, s.Look(1)) }

// drop adds s to the keywords that one note sums up.
func (c *converter) drop(s *statement) { c.dropWord(s.Line, s.Keyword()) }

func (c *converter) dropWord(l line, word string) {
	d := &c.dropped
	if len(d.names) == 0 {
		d.first = l
	}
	if !slices.Contains(d.names, word) {
		d.names = append(d.names, word)
	}
}
