package keepalived

import (
	"slices"
	"strings"
)

// dropped holds the keywords that have no meaning in ipvs-ha, and where they are.
type dropped struct {
	names []string
	first line
}

// meaningless are keywords that need no equivalent in ipvs-ha. One note lists them all.
var meaningless = keywords(`virtual_router_id advert_int authentication auth_type auth_pass auth_hmac version vrrp_version state
	priority nopreempt preempt preempt_delay interface unicast_src_ip mcast_src_ip mcast_dst_ip unicast_ttl unicast_fault_no_peer
	check_unicast_src track_src_ip dont_track_primary native_ipv6 accept no_accept strict_mode debug skip_check_adv_addr
	garp_master_delay garp_master_refresh garp_master_repeat garp_master_refresh_repeat garp_lower_prio_delay
	garp_lower_prio_repeat garp_extra_if vmac_garp_intvl garp_group down_timer_adverts timer_expired_backup thread_timer_expired
	lower_prio_no_advert higher_prio_send_advert owner_ignore_adverts kernel_rx_buf_size old_unicast_checksum v3_checksum_as_v2
	linkbeat_use_polling linkbeat_interfaces no_virtual_ipaddress promote_secondaries vmac_xmit_base notify_priority_changes
	global_tracking sync_group_tracking_weight warmup fast_recovery log_all_failures ha_suspend hashed alpha omega snmp_name child_wait_time
	use_pid_dir instance namespace_with_ipsets interface_up_down_delays http_protocol tls_compliant`)

// usefulGlobals are the keywords in global_defs that do not just tune keepalived itself.
var usefulGlobals = []string{
	"notification_email", "startup_script", "shutdown_script",
	"nftables_ipvs", "enable_snmp_vrrp", "enable_snmp_rfc", "enable_snmp_checker", "enable_snmp_keepalived",
}

const eventsByURL = "The agents can post their events, also those about real servers, to a program of yours; see notify in docs/configuration.md"

// remedies name the alternatives to keywords without an equivalent.
var remedies = map[string]struct {
	kind Kind
	text string
}{
	"startup_script":          {Todo, "use ExecStartPre of the systemd unit ipvs-ha"},
	"shutdown_script":         {Todo, "use ExecStopPost of the systemd unit ipvs-ha"},
	"nftables_ipvs":           {Differs, "keepalived makes one fwmark service for each group; the table has a service for each address"},
	"enable_snmp_vrrp":        {Lost, "there is no SNMP; use ipvs-ha status -o json"},
	"enable_snmp_rfc":         {Lost, "there is no SNMP; use ipvs-ha status -o json"},
	"enable_snmp_checker":     {Lost, "there is no SNMP; use ipvs-ha status -o json"},
	"enable_snmp_keepalived":  {Lost, "there is no SNMP; use ipvs-ha status -o json"},
	"virtual_routes":          {Lost, "the import does not convert routes; add them to their VIP in the table, such as routes: [{to: default, via: 192.0.2.1}]"},
	"virtual_rules":           {Lost, "the import does not convert rules; add them to their VIP in the table, such as rules: [{from: 192.0.2.5, table: 100}]"},
	"static_ipaddress":        {Todo, "configure the addresses in the network settings of the host"},
	"static_routes":           {Todo, "configure the routes in the network settings of the host"},
	"static_rules":            {Todo, "configure the rules in the network settings of the host"},
	"use_vmac":                {Lost, "there are no virtual MAC addresses; gratuitous ARP tells the network about the move"},
	"use_vmac_addr":           {Lost, "there are no virtual MAC addresses; gratuitous ARP tells the network about the move"},
	"use_ipvlan":              {Lost, "VIPs are on the interface itself"},
	"vrf":                     {Lost, "run the agent in the VRF with ip vrf exec"},
	"net_namespace":           {Todo, "run the agent in the namespace, with NetworkNamespacePath= in its systemd unit"},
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

// leftovers notes all statements that no converter has used, so that nothing is lost silently.
func (c *converter) leftovers(root *statement) {
	for _, s := range root.body {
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
	name := s.keyword()
	remedy, hasRemedy := remedies[name]
	_, drop := meaningless[name]
	switch {
	case name == "global_defs":
		c.leftoverWords(s)
		for _, inner := range s.body {
			if !inner.done && !slices.Contains(usefulGlobals, inner.keyword()) {
				markAll(inner)
				c.drop(inner)
				continue
			}
			c.leftover(inner)
		}
	case s.done:
		c.leftoverWords(s)
		for _, inner := range s.body {
			c.leftover(inner)
		}
	case name == "smtp_alert" && slices.Contains([]string{"false", "off", "no"}, s.arg(1)):
	case name == "smtp_alert" || name == "notification_email":
		c.notes.add(Todo, s.line, "mail", "the agents send no mail. Let monitoring run ipvs-ha status --check. %s", eventsByURL)
	case hasRemedy:
		c.notes.add(remedy.kind, s.line, name, "%s", remedy.text)
	case drop:
		c.drop(s)
	default:
		c.notes.add(Lost, s.line, name, "there is no equivalent")
	}
}

// leftoverWords notes the arguments of a converted statement that the converter has not read.
func (c *converter) leftoverWords(s *statement) {
	unread := s.unread()
	_, drop := meaningless[s.keyword()]
	switch text := strings.Join(unread, " "); {
	case len(unread) == 0:
	case s.listed:
		c.notes.add(Lost, s.line, s.in, "%q after %s is not converted", text, s.keyword())
	case len(unread) < s.count() || len(s.body) > 0:
		c.notes.add(Ignored, s.line, s.keyword(), "keepalived ignores %q at the end of the line", text)
	case drop:
		c.drop(s)
	default:
		c.notes.add(Lost, s.line, s.keyword(), "%q is not converted", text)
	}
}

// drop adds s to the keywords that one note sums up.
func (c *converter) drop(s *statement) {
	d := &c.dropped
	if len(d.names) == 0 {
		d.first = s.line
	}
	if !slices.Contains(d.names, s.keyword()) {
		d.names = append(d.names, s.keyword())
	}
}
