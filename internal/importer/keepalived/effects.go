package keepalived

import (
	"cmp"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
)

// effects are what a command or a script seems to do. Each text is the first part that shows it, or empty.
type effects struct {
	stopsKeepalived string
	runsIpvsadm     string // and changes something
	movesInCloud    string

	addresses  []netip.Addr // that it adds or deletes
	anyAddress bool         // it adds or deletes one that it gets as an argument
	stopped    []string     // names of programs
	unread     bool         // a script could not be read in full
}

func (e *effects) add(other effects) {
	e.stopsKeepalived = cmp.Or(e.stopsKeepalived, other.stopsKeepalived)
	e.runsIpvsadm = cmp.Or(e.runsIpvsadm, other.runsIpvsadm)
	e.movesInCloud = cmp.Or(e.movesInCloud, other.movesInCloud)
	e.addresses = union(e.addresses, other.addresses)
	e.anyAddress = e.anyAddress || other.anyAddress
	e.stopped = union(e.stopped, other.stopped)
	e.unread = e.unread || other.unread
}

// union adds what list lacks, up to a limit.
func union[T comparable](list, more []T) []T {
	const most = 64
	for _, item := range more {
		if len(list) < most && !slices.Contains(list, item) {
			list = append(list, item)
		}
	}
	return list
}

var (
	// message matches a command that only prints or sends its arguments.
	message = lazy.MustCompile(`(^|[;&|(){:]|(?:^|\s)(?:then|else|do|sudo|-c)\s)\s*(?:[\w/]*/)?(?:echo|printf?|log\w*|mailx?|wall)[\s(](?:"[^"]*"|'[^']*'|[^;&|"'#])*`)
	// pipeToShell matches a pipe into a program that runs the printed text.
	pipeToShell = lazy.MustCompile(`\|\s*(?:[\w/]*/)?(?:at|batch|(?:ba)?sh)\b`)
	assignment  = lazy.MustCompile(`^\s*(?:(?:export|local|readonly)\s+)?(\w+)=(.*)`)
	joinLines   = strings.NewReplacer("\\\r\n", " ", "\\\n", " ")
	// plain also turns a list of arguments, as in Python, into a command, and [k]eepalived into its name.
	plain = strings.NewReplacer("&&", ";", " & ", ";", "||", ";", `"`, "", `'`, "", "[", "", "]", "", ",", " ", "\t", " ")

	stopKeepalived = lazy.MustCompile(strings.ReplaceAll(strings.Join([]string{
		`\b(?:stop|restart|(?:disable|mask) --now|--now (?:disable|mask)) (?:[\w@.=-]+ )*NAME`,
		`\b(?:pkill|killall|killproc) (?:[\w@./=^ -]*[ /^])?NAME`,
		`\bkill .*\bNAME`,
		`\bNAME.*\| *xargs .*\bkill\b.*`,
		`\bkeepalived(?:\.service)? +(?:stop|restart)\b`,
	}, "|"), "NAME", `keepalived(?:\.service|\.pid|@[\w.-]*)?(?:$|[\s$)|&>`+"`"+`])`))
	// harmlessSignal matches the signals that only test, reload or dump keepalived.
	harmlessSignal = lazy.MustCompile(`(?i)kill\w* (?:[^|]* )?(?:-|-s *|--signal[ =])(?:0|1|10|12|(?:SIG)?(?:HUP|USR[12])|\$\(keepalived)\b`)

	changeIPVS    = lazy.MustCompile(`\bipvsadm(?:-restore\b| +(?:-[AEDCRaed]|--(?:add|edit|delete|clear|restore|set|start|stop)[a-z-]*|\$\S+))`)
	changeAddress = lazy.MustCompile(`\b(?:ip +(?:-\S+ +)*a(?:d|dd|ddr|ddress)? +(?:a|add|replace|d|del|delete|\$\S+) |ifconfig +\S+ +(?:inet6? +)?(?:add +|del +)?) *(\S+)`)

	// stopping matches a command that stops programs. One of its groups has their names.
	stopping = lazy.MustCompile(`\b(?:(?:systemctl|docker|podman|supervisorctl)(?: +-\S+)* +stop|(?:killall|pkill)(?: +-(?:9|f|x|q|TERM|KILL))*)((?: +\w[\w@.-]*)+)|(?:\bservice +|/init\.d/)([\w@.-]+) +stop\b`)
	// cloudMove matches a request to a provider to move an address or a route.
	cloudMove = lazy.MustCompile(`(?i)associate.address|assign.(private.)?ip|replace.route|/(floating|reserved|elastic|failover).?ips?/|floating ip set|\b(gcloud compute|az network|hcloud|doctl)\b`)
)

// effectsIn searches a script, or a command, line by line. It knows the variables that lines before have set.
func effectsIn(text string) (e effects) {
	variables := map[string]string{}
	room := 2*len(text) + 1024 // for the values of variables, which may contain each other
	expand := func(name string) string {
		value := variables[name]
		if value == "" || len(value) > room {
			return "$" + name
		}
		room -= len(value)
		return value
	}
	for line := range strings.Lines(joinLines.Replace(text)) {
		line = strings.TrimSpace(line)
		if containsAny(line, "echo", "print", "log", "mail", "wall") && !pipeToShell().MatchString(line) {
			line = message().ReplaceAllString(line, "$1 ")
		}
		line = os.Expand(withoutComment(line), expand)
		if found := assignment().FindStringSubmatch(line); found != nil {
			variables[found[1]] = strings.TrimSpace(found[2])
		}
		for _, command := range commandsIn(line) {
			e.search(strings.Join(strings.Fields(command), " "))
		}
	}
	return e
}

func withoutComment(line string) string {
	for i := range len(line) {
		if line[i] == '#' && (i == 0 || strings.IndexByte(" \t;", line[i-1]) >= 0) {
			return line[:i]
		}
	}
	return line
}

// commandsIn returns the commands and pipelines of a line, without quotes.
func commandsIn(line string) []string { return strings.Split(plain.Replace(line), ";") }

// containsAny spares most lines the regular expressions, which are slow.
func containsAny(text string, parts ...string) bool {
	return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(text, part) })
}

// search adds the effects of one command or pipeline.
func (e *effects) search(command string) {
	if strings.Contains(command, "keepalived") && stopKeepalived().MatchString(command) && !harmlessSignal().MatchString(command) {
		e.stopsKeepalived = cmp.Or(e.stopsKeepalived, command)
	}
	if strings.Contains(command, "ipvsadm") {
		e.runsIpvsadm = cmp.Or(e.runsIpvsadm, changeIPVS().FindString(command))
	}
	if containsAny(strings.ToLower(command), "associate", "assign", "replace", "floating", "reserved", "elastic", "failover", "cloud", "az network", "doctl") {
		e.movesInCloud = cmp.Or(e.movesInCloud, cloudMove().FindString(command))
	}
	if containsAny(command, "ip a", "ip -", "ifconfig") {
		if found := changeAddress().FindStringSubmatch(command); found != nil {
			e.addresses = union(e.addresses, addressesIn(command))
			e.anyAddress = e.anyAddress || strings.HasPrefix(found[1], "$")
		}
	}
	if containsAny(command, "stop", "kill") {
		for _, found := range stopping().FindAllStringSubmatch(command, -1) {
			e.stopped = union(e.stopped, wordsOf(cmp.Or(found[1], found[2])))
		}
	}
}

// addressesIn returns the words of text that are addresses, with or without a prefix length.
func addressesIn(text string) (list []netip.Addr) {
	for word := range strings.FieldsSeq(text) {
		word, _, _ = strings.Cut(word, "/")
		if a, err := netip.ParseAddr(word); err == nil {
			list = append(list, a)
		}
	}
	return list
}
