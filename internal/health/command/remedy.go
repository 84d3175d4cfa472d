package command

import (
	"errors"
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
)

// limitedHeader marks the responses of a checker that lacks some of root's rights.
const limitedHeader = "Ipvs-Ha-Limited"

// limited reports whether commands lack some of root's rights. The unit's sandbox forbids new privileges even to root.
func limited() bool {
	forbidden, _ := unix.PrctlRetInt(unix.PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0)
	return os.Geteuid() != 0 || forbidden == 1
}

// beforePath keeps an expression from matching within a URL or a longer path.
const beforePath = `(?m)(?:^|[\s"'=:(<])`

var (
	// denied matches the words of the C library, systemctl, sudo and scripts for missing rights. The checker sets no locale.
	denied = lazy.MustCompile(`(?im)permission denied|read-only file system|operation not permitted|` +
		`^failed to .*: (access denied|interactive authentication required)|"no new privileges"|effective uid is not 0|` +
		`(must|need to|have to) be (run as )?root|(requires?|needs?) (root|superuser) (privileges|rights)`)

	// deniedElsewhere matches the same words in a refusal by ssh's server or by PostgreSQL, which root would get too.
	deniedElsewhere = lazy.MustCompile(`Permission denied(, please try again| \((publickey|password|keyboard-|gssapi-|hostbased))|permission denied (for|to) `)

	// hiddenPath matches a path that the sandbox replaces or closes.
	hiddenPath = lazy.MustCompile(beforePath + `/(home|root|tmp|var/tmp|run/user)/`)
	anyPath    = lazy.MustCompile(beforePath + `(/[\w.@/-]+)`)

	// needsRights matches a call that cannot work in the sandbox. Most of these just find no process there.
	needsRights = callOf(`pidof|pgrep|pkill|killall|ps|kill +-0|fuser|lsof|sudo|su|runuser|arping|ipvsadm|ip6?tables|nft|` +
		`systemctl +(-\S+ +)*(start|stop|restart|reload)`)
	pings = callOf(`ping6?`)

	comment = lazy.MustCompile(`(?m)^\s*#.*`)
)

// callOf matches one of the programs where a shell expects a command, and so not in "redis-cli ping".
func callOf(programs string) lazy.Regexp {
	return lazy.MustCompile("(?m)(^|[;&|({!`]|" + `\s-c |\b(if|then|else|do|while|until|exec|timeout +\S+) )\s*(/\S*/)?(` + programs + `)($|[\s;)])`)
}

// maxScript is the number of bytes of a script that hindered reads.
const maxScript = 16 << 10

// hindered reports whether a failed command uses something that the sandbox withholds. Its output need not show that,
// because what is hidden looks absent, and scripts often discard complaints.
func hindered(command []string, output string) bool {
	text := comment().ReplaceAllString(strings.Join(command, " ")+"\n"+scriptOf(command), "")

	// Many scripts keep their own files in /tmp, which works. So a cause in the output counts for more than a path.
	missesFile := strings.TrimSpace(output) == "" && (hiddenPath().MatchString(text) || namesUnreadable(text))
	cannotPing := pings().MatchString(text) && !mayPing()
	return missesFile || cannotPing || namesUnreadable(output) || needsRights().MatchString(text)
}

// namesUnreadable reports whether one of the first paths in text is closed to the checker.
func namesUnreadable(text string) bool {
	const most = 20
	return slices.ContainsFunc(anyPath().FindAllStringSubmatch(text, most), func(match []string) bool {
		return errors.Is(unix.Access(match[1], unix.R_OK), unix.EACCES)
	})
}

// scriptOf returns the beginning of the script that a command runs, or "" if it runs none.
func scriptOf(command []string) string {
	path := command[0]
	if isShell := strings.HasSuffix(path, "/sh") || strings.HasSuffix(path, "/bash"); isShell && len(command) > 1 {
		path = command[1]
	}

	// Opening a pipe could block.
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()

	text, _ := io.ReadAll(io.LimitReader(f, maxScript))
	if slices.Contains(text, 0) {
		return ""
	}
	return string(text)
}

// mayPing reports whether net.ipv4.ping_group_range includes the checker.
func mayPing() bool {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.IPPROTO_ICMP)
	if err == nil {
		unix.Close(fd)
	}
	return err == nil
}

// lackedRights reports whether the limits of the checker explain err, with which the command of q has ended.
func lackedRights(q request, end outcome, err error, passedBefore bool) bool {
	complaint := end.Output
	if errors.As(err, new(hostError)) { // a program that did not start has no output
		complaint += "\n" + err.Error()
	}

	if denied().MatchString(deniedElsewhere().ReplaceAllString(complaint, "")) {
		return true
	}
	if passedBefore {
		return false
	}

	// A check answers "no" with a bare exit status. The other commands get variables, and are there to change something.
	changeFailedSilently := len(q.Env) > 0 && end.Status != 0 && strings.TrimSpace(complaint) == ""
	return end.Hindered || hiddenPath().MatchString(complaint) || changeFailedSilently
}

// limitedError is a failure that the checker's limits may have caused.
type limitedError struct{ error }

// Unwrap returns the failure.
func (e limitedError) Unwrap() error { return e.error }

// Remedy returns advice if the checker's limits may have caused an error of a Client, or else "". That is so if the
// command complains of missing rights. If it has never passed within those limits, it is enough that it uses
// something that they withhold, or that it is no check and fails without a word.
func Remedy(err error) string {
	if !errors.As(err, new(limitedError)) {
		return ""
	}
	return "the command may lack rights: by default it cannot write files, start services, or see /home, /root, /tmp and others' processes, " +
		"and ping needs the sysctl net.ipv4.ping_group_range; repair it, or run there: ipvs-ha checker privileges root"
}
