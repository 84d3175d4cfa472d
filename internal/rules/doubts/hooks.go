package doubts

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/internal/text/withheld"
)

var (
	// takesPrograms matches the names of programs whose arguments are often other programs.
	takesPrograms = lazy.MustCompile(`^((ba|da|a|k|mk|z|c|tc|fi)?sh|(python|perl|ruby|php|lua|tclsh)[\d.]*|node|nodejs|expect|pwsh|busybox|` +
		`sudo|doas|su|runuser|pkexec|setpriv|runcon|chroot|nsenter|unshare|env|nice|ionice|chrt|taskset|prlimit|flock|setlock|timeout|time|` +
		`nohup|setsid|stdbuf|chronic|cronic|daemon|daemonize|run-one|run-parts|systemd-run|systemd-cat|systemd-inhibit|strace|xargs|` +
		`cp|mv|ln|rm|install|touch|test|cat|echo|logger|rsync|stat|ls|pkill|pgrep|killall|pidof|fuser)$`)
	programPath = lazy.MustCompile(`^/(.*/)?(s?bin/[^/]+|libexec/.+|init\.d/[^/]+|scripts/[^/.]+|[^/]+\.(sh|bash|py|pl|rb))$`)
	// bareCommand matches a command line with a usual program that lacks its directory.
	bareCommand = lazy.MustCompile(`^((sudo|systemctl|logger|sh|bash) \S|ip (-|(a|addr|address|route|link|rule) )|(service \S+|docker) (start|stop|restart|reload)\b)`)
)

// NamedLikeProgram reports whether an absolute path is probably that of a program. It looks at no file.
func NamedLikeProgram(path string) bool { return programPath().MatchString(path) }

// HookLists returns the hooks that look like a list of commands, because all their arguments are programs or command lines.
// isProgram judges an absolute path.
func HookLists(h configs.Hooks, isProgram func(path string) bool) (found []Doubt) {
	seen := map[Doubt]bool{}
	examine := func(key, remedy string, commands ...[]string) {
		for _, command := range commands {
			if !looksLikeList(command, isProgram) {
				continue
			}
			message := "this looks like a list of commands, but is one: the other items are arguments of " + withheld.Program(command[0])
			if l := (Doubt{key, message, remedy}); !seen[l] {
				seen[l] = true
				found = append(found, l)
			}
		}
	}
	roles := func(prefix string, of configs.Hooks) {
		for _, hook := range []string{"active", "standby", "fault", "stop"} {
			examine(prefix+hook, "to run them all, give each its own list, as in [[/path/a], [/path/b, argument]]", of.Of(hook)...)
		}
	}
	roles("hooks.", h)
	for _, name := range slices.Sorted(maps.Keys(h.Groups)) {
		roles("hooks.groups."+name+".", h.Groups[name])
	}
	const ownEntry = "to run them all, give each its own entry, as in [{down: [/path/a]}, {down: [/path/b, argument]}]"
	for _, one := range h.Servers {
		examine("hooks.servers", ownEntry, one.Up, one.Down)
	}
	for _, one := range h.Services {
		examine("hooks.services", ownEntry, one.Up, one.Down)
	}
	for _, p := range h.FIFOs {
		examine("hooks.fifos", "to run them all, give each reader its own entry and path", p.Reader)
	}
	return found
}

func looksLikeList(command []string, isProgram func(string) bool) bool {
	if len(command) < 2 {
		return false
	}
	isLine := strings.Contains(command[0], " ")
	if !isLine && takesPrograms().MatchString(path.Base(command[0])) {
		return false
	}
	noCommand := func(item string) bool {
		program, _, _ := strings.Cut(item, " ")
		withPath := path.IsAbs(item) && (isProgram(item) || isProgram(program))
		return !withPath && !bareCommand().MatchString(item)
	}
	return !slices.ContainsFunc(command[1:], noCommand)
}
