package keepalived

import (
	"path"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/internal/text/limits"
)

// commandOf returns a command as a list in the agent's configuration. ok is false if the command exceeds
// the limits of the configuration.
func commandOf(args []string) (yaml string, ok bool) {
	if opensFile(args) {
		args = []string{"/bin/sh", "-c", strings.Join(args, " ")}
	} else if !path.IsAbs(args[0]) { // keepalived searches for the program
		args = append([]string{"/usr/bin/env"}, args...)
	}
	tooLong := func(arg string) bool { return len(arg) > limits.ArgumentBytes }
	return yamlList(args), len(args) <= limits.Arguments && !slices.ContainsFunc(args, tooLong)
}

// opensFile reports whether a command is like </path. That is the only one that keepalived gives to a shell.
func opensFile(args []string) bool { return strings.HasPrefix(args[0], "</") }

// shellOnly matches the first word of a command for which only a shell has a meaning.
var shellOnly = lazy.MustCompile(`^(\[\[|[!{.:<>]|[(<>].*|\w+=.*|if|for|while|until|case|cd|exit|exec|eval|export|source|set|command|type)$`)

// needsShell reports whether keepalived finds no program for a command, and therefore never runs it.
func needsShell(args []string) bool { return !opensFile(args) && shellOnly().MatchString(args[0]) }

// shellOperator matches an argument that its author meant for a shell.
var shellOperator = lazy.MustCompile(`^(\|\|?|&&?|;|[12&]?>.*|<|</.*)$`)

// hiddenPath matches a path that the systemd units hide, in an argument.
var hiddenPath = lazy.MustCompile(`(?:^|[\s=<>'"])((?:/tmp|/var/tmp|/home|/root|/run/user)/[^\s'";&|)]*)`)

const (
	needsRoot      = `needs root, which the checker's commands lack until you run ipvs-ha checker privileges root; see "Privileged commands" in docs/reference/hooks.md`
	needsProcesses = `sees no processes of other users when the checker runs it; track them with {process: NAME}, or see "Commands" in docs/reference/tracking.md`
)

// needs says what programs lack in the checker's systemd unit.
var needs = []struct {
	command lazy.Regexp
	text    string
}{
	{programs(`(sudo|su|runuser)`), `cannot change the user when the checker runs it; remove it, and see "Privileged commands" in docs/reference/hooks.md`},
	{programs(`(ip6?tables|nft|ipvsadm|ipset|conntrack|arping|ping6?|fping|docker|podman|crictl|birdc|vtysh|mount|umount|drbdadm|kill|killall|pkill)`), needsRoot},
	{programs(`(systemctl|service)\s(?:[^;&|]*\s)?(?:start|stop|restart|reload)`), needsRoot},
	{programs(`(ip)\s(?:[^;&|]*\s)?(?:add|del|delete|set|replace|flush)`), needsRoot},
	{programs(`(ps|pgrep|pidof|lsof|fuser)`), needsProcesses},
}

// programs matches pattern where a command may begin, also in the argument of sh -c.
func programs(pattern string) lazy.Regexp {
	return lazy.MustCompile(`(?:^|[;&|(!]|\s-c\s|\bsudo\s)\s*(?:/[\w/]*/)?` + pattern + `(?:$|[\s;&|)])`)
}

// noteCommand notes why a command may not do what its author wants when the checker runs it.
func (c *converter) noteCommand(at line, keyword string, args []string) {
	if i := slices.IndexFunc(args[1:], shellOperator().MatchString); i >= 0 && !opensFile(args) {
		c.notes.add(Ignored, at, keyword, "keepalived uses no shell, so %s gets %q and the words after it as arguments, and does so here too. For a shell, write the command as [/bin/sh, -c, \"...\"]", args[0], args[1+i])
	}
	text := strings.Join(args, " ")
	c.noteHidden(at, keyword, text)
	for _, need := range needs {
		if found := need.command().FindStringSubmatch(text); found != nil {
			c.notes.add(Todo, at, keyword, "%s %s", found[1], need.text)
		}
	}
}

// noteHidden notes the paths in text that the agent and the checker cannot see.
func (c *converter) noteHidden(at line, keyword, text string) {
	for _, found := range hiddenPath().FindAllStringSubmatch(text, limits.Arguments) {
		c.notes.add(Todo, at, keyword, "the systemd units of ipvs-ha hide %s; move it, such as to /run or /usr/local/bin, and change the path in the configuration", found[1])
	}
}

// noteChecker notes what the commands in the agent's configuration need.
func (c *converter) noteChecker(at line) {
	c.notes.add(Todo, at, "", "the configuration of each director has commands, which ipvs-ha-checker runs: enable that service. Commands run without privileges, cannot write files, and see no processes of other users. If they need root's rights, run ipvs-ha checker privileges root; see \"Privileged commands\" in docs/reference/hooks.md")
}
