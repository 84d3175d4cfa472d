package ipvsadm

import "slices"

// Verb is what an ipvsadm command line does. The values are the names in ipvsadm's messages.
type Verb string

// The verbs.
const (
	AddService    Verb = "add-service"
	EditService   Verb = "edit-service"
	DeleteService Verb = "delete-service"
	Flush         Verb = "flush"
	List          Verb = "list"
	AddServer     Verb = "add-server"
	EditServer    Verb = "edit-server"
	DeleteServer  Verb = "delete-server"
	SetTimeouts   Verb = "set"
	StartDaemon   Verb = "start-daemon"
	StopDaemon    Verb = "stop-daemon"
	Restore       Verb = "restore"
	Save          Verb = "save"
	Zero          Verb = "zero"
	Help          Verb = "help"
	Version       Verb = "version"
)

// argument says whether an option has an argument.
type argument int

const (
	none argument = iota
	required
	optional
)

// option is an option of ipvsadm 1.31.
type option struct {
	long     string
	short    byte // 0: none
	argument argument
	verb     Verb   // of an option that starts a command
	topic    string // name in messages; a command has at most one option of each topic. Empty: any number
}

var options = []option{
	{long: "add-service", short: 'A', verb: AddService},
	{long: "edit-service", short: 'E', verb: EditService},
	{long: "delete-service", short: 'D', verb: DeleteService},
	{long: "clear", short: 'C', verb: Flush},
	{long: "list", short: 'L', verb: List},
	{long: "list", short: 'l', verb: List},
	{long: "zero", short: 'Z', verb: Zero},
	{long: "add-server", short: 'a', verb: AddServer},
	{long: "edit-server", short: 'e', verb: EditServer},
	{long: "delete-server", short: 'd', verb: DeleteServer},
	{long: "set", verb: SetTimeouts},
	{long: "start-daemon", argument: required, verb: StartDaemon},
	{long: "stop-daemon", argument: required, verb: StopDaemon},
	{long: "restore", short: 'R', verb: Restore},
	{long: "save", short: 'S', verb: Save},
	{long: "help", short: 'h', verb: Help},
	{long: "version", short: 'v', verb: Version},

	{long: "tcp-service", short: 't', argument: required, topic: "service-address"},
	{long: "udp-service", short: 'u', argument: required, topic: "service-address"},
	{long: "sctp-service", argument: required, topic: "service-address"},
	{long: "fwmark-service", short: 'f', argument: required, topic: "service-address"},
	{long: "ipv6", short: '6'},
	{long: "scheduler", short: 's', argument: required, topic: "scheduler"},
	{long: "persistent", short: 'p', argument: optional, topic: "persistent"},
	{long: "netmask", short: 'M', argument: required, topic: "netmask"},
	{long: "pe", argument: required, topic: "pe"},
	{long: "ops", short: 'o', topic: "ops"},
	{long: "sched-flags", short: 'b', argument: required, topic: "sched-flags"},

	{long: "real-server", short: 'r', argument: required, topic: "real-server"},
	{long: "masquerading", short: 'm', topic: "forwarding-method"},
	{long: "ipip", short: 'i', topic: "forwarding-method"},
	{long: "gatewaying", short: 'g', topic: "forwarding-method"},
	{long: "weight", short: 'w', argument: required, topic: "weight"},
	{long: "u-threshold", short: 'x', argument: required, topic: "u-threshold"},
	{long: "l-threshold", short: 'y', argument: required, topic: "l-threshold"},
	{long: "tun-type", argument: required, topic: "tun-type"},
	{long: "tun-port", argument: required, topic: "tun-port"},
	{long: "tun-nocsum", topic: "tun-nocsum"},
	{long: "tun-csum", topic: "tun-csum"},
	{long: "tun-remcsum", topic: "tun-remcsum"},

	{long: "numeric", short: 'n', topic: "numeric"},
	{long: "connection", short: 'c', topic: "connection"},
	{long: "timeout", topic: "timeout"},
	{long: "daemon", topic: "daemon"},
	{long: "stats", topic: "stats"},
	{long: "rate", topic: "rate"},
	{long: "thresholds", topic: "thresholds"},
	{long: "persistent-conn", topic: "persistent-conn"},
	{long: "tun-info", topic: "tun-info"},
	{long: "exact", short: 'X', topic: "exact"},
	{long: "nosort", topic: "nosort"},
	{long: "sort"},

	{long: "mcast-interface", argument: required, topic: "mcast-interface"},
	{long: "syncid", argument: required, topic: "syncid"},
	{long: "sync-maxlen", argument: required, topic: "sync-maxlen"},
	{long: "mcast-group", argument: required, topic: "mcast-group"},
	{long: "mcast-port", argument: required, topic: "mcast-port"},
	{long: "mcast-ttl", argument: required, topic: "mcast-ttl"},
}

// topics is the order in which ipvsadm checks the options.
var topics = []string{
	"numeric", "connection", "service-address", "scheduler", "persistent", "netmask", "real-server",
	"forwarding-method", "weight", "u-threshold", "l-threshold", "mcast-interface", "timeout", "daemon",
	"stats", "rate", "thresholds", "persistent-conn", "nosort", "syncid", "exact", "ops", "pe", "sched-flags",
	"mcast-group", "mcast-port", "mcast-ttl", "sync-maxlen", "tun-info", "tun-type", "tun-port", "tun-nocsum",
	"tun-csum", "tun-remcsum",
}

// rules are the options that a command or a tunnel type has.
type rules struct {
	required  []string
	optional  []string
	exclusive []string // at most one of these
}

var (
	serviceRules = rules{
		required: []string{"service-address"},
		optional: []string{"scheduler", "persistent", "netmask", "pe", "ops", "sched-flags"},
	}
	serverRules = rules{
		required: []string{"service-address", "real-server"},
		optional: []string{
			"forwarding-method", "weight", "u-threshold", "l-threshold",
			"tun-type", "tun-port", "tun-nocsum", "tun-csum", "tun-remcsum",
		},
	}
)

var verbRules = map[Verb]rules{
	AddService:    serviceRules,
	EditService:   serviceRules,
	DeleteService: {required: []string{"service-address"}},
	AddServer:     serverRules,
	EditServer:    serverRules,
	DeleteServer:  {required: []string{"service-address", "real-server"}},
	List: {
		optional:  []string{"numeric", "stats", "rate", "thresholds", "persistent-conn", "nosort", "exact", "tun-info"},
		exclusive: []string{"connection", "service-address", "timeout", "daemon"},
	},
	Save:        {optional: []string{"numeric"}},
	Zero:        {optional: []string{"service-address"}},
	StartDaemon: {optional: []string{"mcast-interface", "syncid", "mcast-group", "mcast-port", "mcast-ttl", "sync-maxlen"}},
	StopDaemon:  {optional: []string{"syncid"}},
}

var tunnelRules = map[string]rules{
	"gue": {required: []string{"tun-port"}, exclusive: []string{"tun-nocsum", "tun-csum", "tun-remcsum"}},
	"gre": {exclusive: []string{"tun-nocsum", "tun-csum"}},
}

// check returns ipvsadm's message about the first of the topics that breaks r. object names the
// command or tunnel type.
func (r rules) check(topics []string, given map[string]bool, object string) error {
	last := ""
	for _, t := range topics {
		switch {
		case !given[t]:
			if slices.Contains(r.required, t) {
				return usagef("You need to supply the '%s' option for the %s", t, object)
			}
		case slices.Contains(r.exclusive, t):
			if last != "" {
				return usagef("The option '%s' conflicts with the '%s' option in the %s", t, last, object)
			}
			last = t
		case !slices.Contains(r.required, t) && !slices.Contains(r.optional, t):
			return usagef("Illegal '%s' option with the %s", t, object)
		}
	}
	return nil
}
