package nodefiles

import (
	"fmt"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
)

// Imported is what a configuration has from keepalived.conf. It takes the place of Sync, VIP, Track and Initial.
type Imported struct {
	Failback  time.Duration // 0: off
	Keys      string        // YAML with all keys but node, cluster and hooks
	Hooks     string        // YAML with that key; empty: none
	HooksWait bool          // they are comments, because they would run while keepalived still serves
	Private   bool          // it comes from a file that not every user can read
}

// waitMark begins each line of hooks that wait.
const waitMark = "#later "

// yaml returns the end of a configuration, from within the key cluster on. i may be nil.
func (i *Imported) yaml() string {
	if i == nil {
		return ""
	}
	var b strings.Builder
	if i.Failback != 0 {
		fmt.Fprintf(&b, "  failback: %v\n", i.Failback)
	}
	b.WriteString(i.Keys)
	if i.HooksWait {
		return b.String() + waiting(i.Hooks)
	}
	return b.String() + i.Hooks
}

// waiting returns hooks as comments.
func waiting(hooks string) string {
	var b strings.Builder
	for line := range strings.Lines(hooks) {
		b.WriteString(waitMark + line)
	}
	return b.String()
}

// withHooks returns a configuration as it is after EnableHooksLine, unless it has other hooks.
func withHooks(config string) string {
	if hooksKey().MatchString(config) {
		return config
	}
	return strings.ReplaceAll(config, "\n"+waitMark, "\n")
}

// EnableHooksLine returns the command that ends the wait of the hooks in a file.
func EnableHooksLine(file string) string {
	return "sed -i 's/^" + waitMark + "//' " + Quote(file)
}

// hooksKey also finds the key in a file with a mistake, which an import may be meant to repair.
var hooksKey = lazy.MustCompile(`(?mi)^["']?hooks["']? *:`)

// HasHooks reports whether a configuration file exists, and has hooks that do not wait.
func HasHooks(file string) bool { return hooksKey().MatchString(existingText(file)) }
