package keepalived

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Limits of the agent's configuration.
const (
	minInterval    = 200 * time.Millisecond
	maxInterval    = time.Hour
	maxTimeout     = time.Minute
	maxArguments   = 64
	maxArgumentLen = 1024 // bytes
)

// tracks converts the interfaces, scripts, processes and files that instances and sync groups track.
func (c agents) tracks(root *statement) {
	scripts, processes, files := named(root, "vrrp_script"), named(root, "vrrp_track_process"), named(root, "vrrp_track_file", "track_file")
	used := map[*statement]bool{}
	for _, owner := range root.all("vrrp_instance", "vrrp_sync_group") {
		for _, list := range owner.all("track_interface", "track_script", "track_process", "track_file", "track_bfd") {
			for _, entry := range list.body {
				entry.done = true
				name := entry.arg(0)
				definition := map[string]map[string]*statement{"track_script": scripts, "track_process": processes, "track_file": files}[list.keyword()][name]
				switch {
				case list.keyword() == "track_interface":
					c.track("{interface: " + yamlText(name) + "}")
				case list.keyword() == "track_bfd":
					c.notes.add(Lost, entry.line, "track_bfd", "there is no BFD; track: [{gateway: ADDRESS}] pings the other side")
				case definition == nil:
					c.notes.add(Ignored, entry.line, list.keyword(), "keepalived ignores %s, because it is not defined", name)
				case !used[definition]:
					used[definition] = true
					c.trackDefinition(definition)
				}
			}
		}
	}
	for _, definitions := range []map[string]*statement{scripts, processes, files} {
		for _, s := range definitions {
			if !used[s] {
				markAll(s)
			}
		}
	}
	c.noteUnused(root, used)
}

// named returns the first definition of each name.
func named(root *statement, keywords ...string) map[string]*statement {
	m := map[string]*statement{}
	for _, s := range root.all(keywords...) {
		if _, twice := m[s.arg(1)]; !twice {
			m[s.arg(1)] = s
		}
	}
	return m
}

func (c agents) noteUnused(root *statement, used map[*statement]bool) {
	for _, s := range root.all("vrrp_script", "vrrp_track_process") {
		if !used[s] {
			markAll(s)
			c.notes.add(Ignored, s.line, s.keyword(), "nothing tracks %s, so it has no effect", s.arg(1))
		}
	}
}

// track adds an entry to "track" in the agents' configuration.
func (c agents) track(entry string) {
	if r := &c.router; !slices.Contains(r.tracked, entry) {
		r.tracked = append(r.tracked, entry)
	}
}

// trackDefinition adds a definition to "track", or adds a note that describes its equivalent.
func (c agents) trackDefinition(s *statement) {
	var yaml, text string
	switch s.keyword() {
	case "vrrp_script":
		yaml, text = c.trackScript(s)
	case "vrrp_track_process":
		yaml = c.trackProcess(s)
	default:
		c.trackFile(s)
	}
	if yaml == "" {
		return
	}
	c.track(yaml)
	if text != "" {
		c.notes.add(Todo, s.line, s.keyword(), "%s", text)
	}
}

// trackScript returns a vrrp_script as an entry of "track", and what its owner has to do.
func (c agents) trackScript(s *statement) (yaml, text string) {
	var args, rest []string
	if script := s.last("script"); script != nil {
		args, rest = script.command()
		if len(rest) > 0 {
			c.notes.add(Ignored, script.line, "script", "keepalived runs %s without arguments, because the line has no quotes around the whole command", strings.Join(args, " "))
		}
	}
	if len(args) == 0 {
		c.notes.add(Ignored, s.line, "vrrp_script", "keepalived ignores %s, because it has no command", s.arg(1))
		markAll(s)
		return "", ""
	}
	what := recognize(args)
	if what == "" && len(rest) > 0 {
		what = recognize(append(slices.Clone(args), rest...))
	}
	if what == "" {
		command, ok := commandOf(args)
		if !ok {
			c.notes.add(Todo, s.line, "vrrp_script", "the command of %s is too long for the agent's configuration; write a script that runs it, and add the script to track: [{exec: [/path]}]", s.arg(1))
			markAll(s)
			return "", ""
		}
		what = "exec: " + command
		c.noteChecker(s.line)
		text = "if the script stops keepalived to give up the VIP, let it exit with status 1 instead"
	}
	if stopsKeepalived(strings.Join(args, " ")) {
		text = "the command stops keepalived to give up the VIP, which has no effect on ipvs-ha; let it exit with status 1 instead"
	}
	if file, ok := strings.CutPrefix(what, "file: "); ok && strings.Contains(c.serviceCommands, strings.Trim(strings.TrimSuffix(file, ", absent: true"), `"`)) {
		markAll(s)
		c.notes.add(Lost, s.line, "vrrp_script", "%s looks at a file that the commands of a service write, such as quorum_up, so that the VIP follows the service. Here the active director has all VIPs, regardless of the state of the services", s.arg(1))
		return "", ""
	}
	if strings.HasPrefix(what, "gateway: ") { // the agent chooses its own times
		s.all("interval", "timeout", "rise", "fall", "weight", "init_fail", "user")
		return "{" + what + "}", text
	}
	entry := []string{what}
	for _, one := range []struct {
		name string
		most time.Duration
	}{{"interval", maxInterval}, {"timeout", maxTimeout}} {
		if setting := s.last(one.name); setting != nil {
			if d, ok := c.seconds(setting); ok && d > 0 {
				entry = append(entry, fmt.Sprintf("%s: %s", one.name, ipvs.Duration(min(max(d, minInterval), one.most))))
			}
		}
	}
	for _, name := range []string{"rise", "fall"} {
		if setting := s.last(name); setting != nil {
			if n, ok := c.number(setting, 1, 100, false); ok {
				entry = append(entry, fmt.Sprintf("%s: %d", name, n))
			}
		}
	}
	if weight := s.last("weight"); weight != nil && strings.Trim(weight.arg(1), "+-0") != "" {
		c.noteWeight(weight)
	}
	s.all("init_fail")
	s.all("user")
	return "{" + strings.Join(entry, ", ") + "}", text
}

// commandsOf returns the commands that virtual servers run when their state changes.
func commandsOf(services *statement) string {
	var b strings.Builder
	var add func(s *statement)
	add = func(s *statement) {
		for _, inner := range s.body {
			if isCommand(inner.keyword()) {
				b.WriteString(inner.peek() + "\n")
			}
			add(inner)
		}
	}
	add(services)
	return b.String()
}

func (c agents) noteWeight(s *statement) {
	c.notes.add(Differs, s.line, "weight", "a failure does not change a priority. It makes this director ineligible, so that another director takes over if one is eligible")
}

// commandOf returns a command as a list in the agent's configuration. ok is false if the command exceeds
// the limits of the configuration.
func commandOf(args []string) (yaml string, ok bool) {
	if !path.IsAbs(args[0]) { // keepalived searches for the program
		args = append([]string{"/usr/bin/env"}, args...)
	}
	tooLong := func(arg string) bool { return len(arg) > maxArgumentLen }
	return yamlList(args), len(args) <= maxArguments && !slices.ContainsFunc(args, tooLong)
}

// noteChecker notes what the commands in the agent's configuration need.
func (c agents) noteChecker(at line) {
	c.notes.add(Todo, at, "", "the configuration of each director has commands, which ipvs-ha-checker runs: enable that service. Commands run without privileges; if they need root, see \"Privileged commands\" in docs/hooks.md")
}

// trackProcess returns a vrrp_track_process as an entry of "track".
func (c agents) trackProcess(s *statement) (yaml string) {
	process := s.last("process")
	if process == nil || processOf(process.arg(1)) == "" {
		c.notes.add(Ignored, s.line, s.keyword(), "keepalived ignores %s, because it names no process", s.arg(1))
		markAll(s)
		return ""
	}
	for _, setting := range s.all("quorum", "quorum_max", "param_match", "full_command") {
		c.notes.add(Lost, setting.line, setting.keyword(), "only the name of the process is compared; one process is enough")
	}
	if weight := s.last("weight"); weight != nil {
		c.noteWeight(weight)
	}
	s.all("delay", "terminate_delay", "fork_delay")
	return "{" + processOf(process.arg(1)) + "}"
}

// trackFile notes the equivalent of a vrrp_track_file. It is not in the configuration, because the file
// usually exists all the time.
func (c agents) trackFile(s *statement) {
	file := s.last("file")
	if file == nil {
		c.notes.add(Ignored, s.line, s.keyword(), "keepalived ignores %s, because it names no file", s.arg(1))
		return
	}
	s.all("weight", "init_file")
	c.notes.addYAML(Todo, s.line, s.keyword(), "track: [{file: "+yamlText(file.arg(1))+", absent: true}]",
		"keepalived adds the number in the file to the priority. Here only the presence of a file counts. If you need that, choose a name that does not exist, and create the file to take the director out")
}
