package keepalived

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/text/limits"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Limits of the agent's configuration.
const (
	minInterval = 200 * time.Millisecond
	maxInterval = time.Hour
	minTimeout  = 10 * time.Millisecond
	maxTimeout  = time.Minute
)

// A schedule says when a script runs, and how many results in a row change its state.
type schedule struct {
	interval, timeout time.Duration // without a timeout, the interval is the limit
	rise, fall        int64
}

// script converts a vrrp_script.
func (t *tracking) script(s *statement) *trackable {
	var args, rest []string
	script := s.Last("script")
	if script != nil {
		args, rest = script.Command()
	}
	if len(args) == 0 {
		t.notes.add(Ignored, s.Line, "vrrp_script", "keepalived ignores %s, because it has no command", s.Arg(1))
		return nil
	}
	if len(rest) > 0 {
		t.notes.add(Ignored, script.Line, "script", "keepalived runs %s without %q, because the line has no quotes around the whole command. It does so here too; add the quotes and import again", strings.Join(args, " "), strings.Join(rest, " "))
	}
	if needsShell(args) {
		t.notes.addYAML(Ignored, script.Line, "script", "track: [{exec: "+yamlList([]string{"/bin/bash", "-c", strings.Join(args, " ")})+"}]",
			"keepalived uses no shell and finds no program %s, so it disables %s. It is left out here too; to run it in a shell, check its quotes and add", args[0], s.Arg(1))
		return nil
	}
	b := recognize(args)
	runs := b.keys == ""
	if runs {
		command, ok := commandOf(args)
		if !ok {
			t.notes.add(Lost, s.Line, "vrrp_script", "the command of %s is too long for the agent's configuration; write a script that runs it, and add the script to track: [{exec: [/path]}]", s.Arg(1))
			return nil
		}
		b = builtin{keys: "exec: " + command, probed: true}
	}
	if t.followsService(s, b.file) {
		return nil
	}
	t.mentionScripts(script.Line, args)
	when, user, initFail := t.schedule(s), s.Last("user"), s.Last("init_fail")
	if user != nil {
		user.Args()
	}
	return &trackable{t.definedWeight(s.Last("weight"), weight{}), func(w weight) string {
		if runs {
			t.noteScript(script.Line, args, user)
		} else if user != nil {
			t.notes.add(Differs, user.Line, "user", "the agent tests this itself, so no command runs as %s", user.Peek())
		}
		if initFail != nil {
			t.notes.add(Differs, initFail.Line, "init_fail", "until its first result, a tracked check counts as unknown, and the director ranks below those on which it passes")
		}
		if opensFile(args) && !runs {
			t.notes.add(Differs, script.Line, "script", "keepalived gives this to /bin/sh, and it works only if that is bash. Here the agent connects to the port on any system")
		}
		t.noteHidden(script.Line, "script", b.file)
		timing := t.timing(s, b, when, w.reverse)
		if invert := b.invert != w.reverse; b.file == "" || !invert {
			return trackEntry(b.keys, invert, timing...)
		}
		return trackEntry(b.keys+", absent: true", false, timing...)
	}}
}

// noteScript notes what the owner of a script that stays a command has to do.
func (t *tracking) noteScript(at line, args []string, user *statement) {
	t.noteChecker(at)
	t.noteCommand(at, "script", args)
	if e := t.noteTakenJobs(at, "script", args, byFailing); e.stopsKeepalived == "" {
		t.notes.add(Todo, at, "script", "if the script stops keepalived to give up the VIP, let it exit with status 1 instead")
	}
	t.notes.add(Todo, at, "script", "if the script starts a program that has died, let it use systemctl start, because the program's unit does not know a copy that the script starts directly. Both need ipvs-ha checker privileges root")
	if user == nil && t.scriptUser != nil {
		user, t.scriptUser.Done = t.scriptUser, true
	}
	switch {
	case user == nil: // root, or keepalived_script if it exists; see noteChecker
	case user.Arg(1) == "root":
		t.notes.add(Todo, user.Line, user.Keyword(), "keepalived runs scripts as %s, and the checker does not. If they need root, run ipvs-ha checker privileges root; see \"Privileged commands\" in docs/reference/hooks.md", strings.Join(user.Args(), ":"))
	default:
		settings := "User=" + user.Arg(1)
		if len(user.Args()) > 1 {
			settings += " and Group=" + user.Arg(2)
		}
		t.notes.add(Todo, user.Line, user.Keyword(), "keepalived runs scripts as %s. The checker has one user for all commands; to choose it, set DynamicUser=no and %s with systemctl edit ipvs-ha-checker under [Service]. If a script reads files in /home, also set ProtectHome=read-only", strings.Join(user.Args(), ":"), settings)
	}
}

// schedule reads the times and counts of a script. keepalived reads a time of 0 as one second.
func (t *tracking) schedule(s *statement) schedule {
	seconds := func(name string, standard time.Duration) time.Duration {
		if setting := s.Last(name); setting != nil {
			if d, ok := t.seconds(setting); ok {
				return cmp.Or(d, time.Second)
			}
		}
		return standard
	}
	count := func(name string) int64 {
		if setting := s.Last(name); setting != nil {
			if n, ok := t.number(setting, 1, math.MaxInt32, true); ok {
				return n
			}
		}
		return 1
	}
	return schedule{seconds("interval", time.Second), seconds("timeout", 0), count("rise"), count("fall")}
}

// timing returns the keys that make b as quick and as patient as the script. It leaves out the defaults of
// objects that are not probed, which are those of keepalived.
func (t *tracking) timing(s *statement, b builtin, when schedule, reverse bool) (keys []string) {
	if b.probed {
		when.timeout = cmp.Or(when.timeout, when.interval)
		when.timeout = min(when.timeout, cmp.Or(b.limit, when.timeout))
	}
	if n := int64(b.pings); n > 1 { // each ping becomes a probe
		when.interval, when.fall = max(when.interval/time.Duration(n), time.Second).Truncate(time.Millisecond), when.fall*n
		when.timeout = min(when.timeout, when.interval)
	}
	if reverse { // keepalived counts the results of the script, and the agent those of the entry
		when.rise, when.fall = when.fall, when.rise
	}
	interval := within(t, s, "interval", ipvs.Duration(when.interval), ipvs.Duration(minInterval), ipvs.Duration(maxInterval))
	if b.probed || when.interval != time.Second {
		keys = append(keys, fmt.Sprint("interval: ", interval))
	}
	if when.timeout != 0 {
		keys = append(keys, fmt.Sprint("timeout: ", within(t, s, "timeout", ipvs.Duration(when.timeout), ipvs.Duration(minTimeout), ipvs.Duration(maxTimeout))))
	}
	if b.probed && b.pings == 0 && !reverse && when.fall > 1 {
		keys = append(keys, fmt.Sprint("retry_interval: ", interval))
	}
	if b.probed || when.rise > 1 {
		keys = append(keys, fmt.Sprint("rise: ", within(t, s, "rise", when.rise, 1, limits.Count)))
	}
	if b.probed || when.fall > 1 {
		keys = append(keys, fmt.Sprint("fall: ", within(t, s, "fall", when.fall, 1, limits.Count)))
	}
	return keys
}

// within returns the value from low to high that is nearest to v, and notes a change.
func within[T ~int64](t *tracking, s *statement, name string, v, low, high T) T {
	nearest := min(max(v, low), high)
	if nearest != v {
		t.notes.add(Differs, s.Line, s.Keyword(), "the %s of %s is %v instead of %v, because that is the agent's limit", name, s.Arg(1), nearest, v)
	}
	return nearest
}

// followsService reports whether the commands of a virtual server write the file that s tracks, and notes that.
func (t *tracking) followsService(s *statement, file string) bool {
	if file == "" || !strings.Contains(t.serviceCommands, file) {
		return false
	}
	t.notes.add(Lost, s.Line, s.Keyword(), "%s looks at a file that the commands of a service write, such as quorum_up, so that the VIP follows the service. Here the %s, regardless of the state of the services", s.Arg(1), t.router.whoHasVIPs())
	return true
}

// commandsOf returns the commands that virtual servers run when their state changes.
func commandsOf(services *statement) string {
	var b strings.Builder
	var add func(s *statement)
	add = func(s *statement) {
		for _, inner := range s.Body {
			if isCommand(inner.Keyword()) {
				b.WriteString(inner.Peek() + "\n")
			}
			add(inner)
		}
	}
	add(services)
	return b.String()
}
