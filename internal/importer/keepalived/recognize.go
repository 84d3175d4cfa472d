package keepalived

import (
	"cmp"
	"net/netip"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived/internal/syntax"
	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/internal/text/limits"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A builtin is an entry of "track" that tests the same as a command. The zero value is none.
type builtin struct {
	keys   string        // such as "process: haproxy"
	invert bool          // the command succeeds when the test fails
	probed bool          // it uses the network
	limit  time.Duration // after which the command gives up; 0 = never
	pings  int           // the command fails if it loses this many, one each second
	file   string        // that it tests
}

// recognize returns the replacement of a command, if every word of the command is understood.
func recognize(args []string) builtin {
	directory, program := path.Split(args[0])
	if opensFile(args) {
		return recognizeDevTCP(strings.Join(args, " "))
	}
	if !slices.Contains([]string{"", "/bin/", "/sbin/", "/usr/bin/", "/usr/sbin/"}, directory) {
		return builtin{} // the administrator's own program may do anything
	}
	switch args = args[1:]; program {
	case "sh", "bash":
		if len(args) == 2 && args[0] == "-c" {
			return recognizeShell(program, args[1])
		}
	case "killall":
		if o, ok := parseOptions(args, "-0 -q --quiet", "-s --signal"); ok && len(o.operands) == 1 && o.signalZero() {
			return processNamed(o.operands[0])
		}
	case "pidof":
		if o, ok := parseOptions(args, "-s -q -x", ""); ok && len(o.operands) == 1 {
			return processNamed(o.operands[0])
		}
	case "pgrep":
		if o, ok := parseOptions(args, "-f --full -x --exact -a --list-full -l --list-name -c --count -n --newest -o --oldest", ""); ok {
			return recognizePgrep(o)
		}
	case "pkill":
		if o, ok := parseOptions(args, "-0 -f --full -x --exact", "--signal"); ok && o.signalZero() {
			return recognizePgrep(o)
		}
	case "systemctl":
		if o, ok := parseOptions(args, "-q --quiet --no-pager", ""); ok && len(o.operands) == 2 && (o.operands[0] == "is-active" || o.operands[0] == "status") {
			return unitNamed(o.operands[1])
		}
	case "service":
		if len(args) == 2 && args[1] == "status" {
			return unitNamed(args[0])
		}
	case "ping", "ping6":
		return recognizePing(args)
	case "nc", "ncat", "netcat":
		if o, ok := parseOptions(args, "-z -v -n", "-w"); ok && o.has("-z") && len(o.operands) == 2 {
			return o.limited(port(o.operands[0], o.operands[1]), "-w")
		}
	case "curl":
		return recognizeCurl(args)
	case "test":
		return recognizeTest(args)
	case "[":
		if n := len(args) - 1; n >= 0 && args[n] == "]" {
			return recognizeTest(args[:n])
		}
	}
	return builtin{}
}

// options are the arguments of a command.
type options struct {
	values   map[string]string // by flag; "" for a flag without a value
	operands []string
}

// parseOptions reads arguments as getopt does. plain and valued list the flags without and with a value.
// ok is false if there is another flag, or one is repeated.
func parseOptions(args []string, plain, valued string) (o options, ok bool) {
	o.values = map[string]string{}
	for args = slices.Clone(args); len(args) > 0; {
		arg := args[0]
		args = args[1:]
		if len(arg) < 2 || arg[0] != '-' {
			o.operands = append(o.operands, arg)
			continue
		}
		flag, value, attached := arg[:2], arg[2:], len(arg) > 2
		if flag == "--" {
			flag, value, attached = strings.Cut(arg, "=")
		}
		takesValue := slices.Contains(strings.Fields(valued), flag)
		switch {
		case o.has(flag):
			return o, false
		case takesValue && attached:
		case takesValue && len(args) > 0:
			value, args = args[0], args[1:]
		case !slices.Contains(strings.Fields(plain), flag), attached && len(flag) > 2:
			return o, false
		case attached: // further flags
			args, value = append([]string{"-" + value}, args...), ""
		}
		o.values[flag] = value
	}
	return o, true
}

func (o options) has(flags ...string) bool {
	return slices.ContainsFunc(flags, func(flag string) bool { _, has := o.values[flag]; return has })
}

// signalZero reports whether the command sends no real signal.
func (o options) signalZero() bool {
	signal := o.values["-s"] + o.values["--signal"]
	return signal == "0" || signal == "" && o.has("-0")
}

// limited returns b with the shortest time in seconds that one of the flags has.
func (o options) limited(b builtin, flags ...string) builtin {
	for _, flag := range flags {
		if !o.has(flag) {
			continue
		}
		seconds, err := strconv.ParseFloat(o.values[flag], 64)
		if err != nil || !(seconds >= 0.01 && seconds <= maxInterval.Seconds()) {
			return builtin{}
		}
		d := time.Duration(seconds * float64(time.Second)).Round(time.Millisecond)
		b.limit = min(d, cmp.Or(b.limit, d))
	}
	return b
}

var (
	// discardedOutput matches redirections at the end of a line that leave the exit status as it is.
	discardedOutput = lazy.MustCompile(`(\s+([12]?>\s*/dev/null|2>&1))+\s*$`)
	// simpleCommand matches words that a shell does not expand.
	simpleCommand = lazy.MustCompile(`^([\w ./:=@%+,!-]|'[^'\\]*'|"[^"\\$` + "`" + `]*"|\[ | \])+$`)
	devTCP        = lazy.MustCompile(`^\s*(?::\s*|exec [3-9])?(?:<|>|<>)\s*/dev/tcp/([^/\s]+)/(\d+)\s*$`)
)

// recognizeShell recognizes the argument of sh -c.
func recognizeShell(shell, script string) builtin {
	script = discardedOutput().ReplaceAllString(script, "")
	if b := recognizeDevTCP(script); b.keys != "" && shell == "bash" {
		return b
	}
	script, not := strings.CutPrefix(strings.TrimSpace(script), "! ")
	args := syntax.ShellWords(script, false)
	if len(args) == 0 || !simpleCommand().MatchString(script) {
		return builtin{}
	}
	b := recognize(args)
	if not && b.probed { // a command that hangs fails, with and without the !
		return builtin{}
	}
	b.invert = b.invert != not
	return b
}

// recognizeDevTCP recognizes "</dev/tcp/HOST/PORT" of bash.
func recognizeDevTCP(script string) builtin {
	if found := devTCP().FindStringSubmatch(script); found != nil {
		return port(found[1], found[2])
	}
	return builtin{}
}

// maxComm is the length of a process name that the kernel keeps.
const maxComm = 15

func processNamed(name string) builtin {
	if name == "" || len(name) > limits.UnixName || strings.Contains(name, "/") { // a path names a program file
		return builtin{}
	}
	return builtin{keys: "process: " + yamlText(name)}
}

// processLike returns the entry for a regular expression. match is "pattern" or "command_line".
func processLike(pattern, match string) builtin {
	if _, err := regexp.Compile(pattern); err != nil || pattern == "" || len(pattern) > limits.UnixName {
		return builtin{}
	}
	return builtin{keys: "process: " + yamlText(pattern) + ", match: " + match}
}

// portablePattern matches the regular expressions that mean the same to the C library and to Go.
var portablePattern = lazy.MustCompile(`^([\w /:=@%,.*+|^$()-]|\\\.|\[[\w.^-]+\])+$`)

func recognizePgrep(o options) builtin {
	if len(o.operands) != 1 || !portablePattern().MatchString(o.operands[0]) {
		return builtin{}
	}
	pattern, match := o.operands[0], "pattern"
	if o.has("-f", "--full") {
		match = "command_line"
	}
	if o.has("-x", "--exact") {
		if match == "pattern" && len(pattern) <= maxComm && regexp.QuoteMeta(pattern) == pattern {
			return processNamed(pattern)
		}
		pattern = "^(" + pattern + ")$"
	}
	return processLike(pattern, match)
}

var unitName = lazy.MustCompile(`^\w[\w:@.-]{0,200}$`)

func unitNamed(name string) builtin {
	if !unitName().MatchString(name) || strings.Trim(name, "0123456789") == "" { // a number is a process id
		return builtin{}
	}
	if !typed.HasUnitType(name) {
		name += ".service"
	}
	return builtin{keys: "unit: " + yamlText(name)}
}

// target returns the address of a host that an entry of "track" can name.
func target(host string) (netip.Addr, bool) {
	if host == "localhost" {
		host = "127.0.0.1"
	}
	a, err := netip.ParseAddr(host)
	return a, err == nil && a.Zone() == "" && !a.Is4In6() && (a.IsLoopback() || ipvs.CheckUnicast(a) == nil)
}

func port(host, number string) builtin {
	a, ok := target(host)
	n, err := strconv.ParseUint(number, 10, 16)
	if !ok || err != nil || n == 0 {
		return builtin{}
	}
	return builtin{keys: "tcp: " + yamlText(netip.AddrPortFrom(a, uint16(n)).String()), probed: true}
}

// recognizePing recognizes a ping that succeeds with one reply. With a deadline, ping wants -c replies.
func recognizePing(args []string) builtin {
	o, ok := parseOptions(args, "-q -n", "-c -W -w")
	count, err := strconv.Atoi(o.values["-c"])
	if ok && err == nil && o.has("-w") {
		ok = count == 1 && !o.has("-W")
		count, err = strconv.Atoi(o.values["-w"])
		o.values["-W"] = "1"
	}
	if !ok || err != nil || count < 1 || count > limits.Count || len(o.operands) != 1 {
		return builtin{}
	}
	a, ok := target(o.operands[0])
	if !ok || a.IsLoopback() {
		return builtin{}
	}
	return o.limited(builtin{keys: "gateway: " + yamlText(a.String()), probed: true, pings: count}, "-W")
}

// plainURL matches URLs that curl neither expands nor rewrites.
var plainURL = lazy.MustCompile(`^https?://(\[[0-9a-f:]+\]|[\w.]+)(:\d+)?(/[\w./?&=,:+~-]*)?$`)

// recognizeCurl recognizes a plain GET request. The probe follows no redirects and verifies no certificate.
func recognizeCurl(args []string) builtin {
	o, ok := parseOptions(args, "-s --silent -S --show-error -f --fail -k --insecure", "-o --output -m --max-time")
	if output := o.values["-o"] + o.values["--output"]; !ok || len(o.operands) != 1 || output != "" && output != "/dev/null" {
		return builtin{}
	}
	text := o.operands[0]
	if !strings.Contains(text, "://") {
		text = "http://" + text
	}
	u, err := url.Parse(text)
	if err != nil || !plainURL().MatchString(text) || strings.Contains(u.Path, "/.") || len(text) > limits.UnixName ||
		u.Scheme == "https" && !o.has("-k", "--insecure") || port(u.Hostname(), cmp.Or(u.Port(), "80")).keys == "" {
		return builtin{}
	}
	status := "100-599"
	if o.has("-f", "--fail") {
		status = "200-399"
	}
	return o.limited(builtin{keys: "http: " + strconv.Quote(text) + ", status: " + status, probed: true}, "-m", "--max-time")
}

// recognizeTest recognizes tests for a file that is present or absent.
func recognizeTest(args []string) builtin {
	not := len(args) > 0 && args[0] == "!"
	if not {
		args = args[1:]
	}
	if len(args) != 2 || args[0] != "-e" && args[0] != "-f" || !path.IsAbs(args[1]) || path.Clean(args[1]) != args[1] {
		return builtin{}
	}
	return builtin{keys: "file: " + yamlText(args[1]), invert: not, file: args[1]}
}
