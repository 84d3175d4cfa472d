package nodefiles

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
)

// Imported is what a configuration has from keepalived.conf. It takes the place of Sync, VIP, Track and Initial.
type Imported struct {
	Failback  time.Duration // 0: off
	Keys      string        // YAML with all keys but node, cluster and hooks
	Hooks     string        // YAML with that key; empty: none
	HooksWait bool          // they are comments, because they would run while keepalived still serves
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
	for line := range strings.Lines(i.Hooks) {
		if i.HooksWait {
			b.WriteString(waitMark)
		}
		b.WriteString(line)
	}
	return b.String()
}

// withHooks returns a configuration as it is after EnableHooksLine.
func withHooks(config string) string { return strings.ReplaceAll(config, "\n"+waitMark, "\n") }

// EnableHooksLine returns the command that ends the wait of the hooks in a file.
func EnableHooksLine(file string) string {
	return "sed -i 's/^" + waitMark + "//' " + Quote(file)
}

// hooksKey also finds the key in a file with a mistake, which an import may be meant to repair.
var hooksKey = regexp.MustCompile(`(?mi)^["']?hooks["']? *:`)

// HasHooks reports whether a configuration file exists, and has hooks that do not wait.
func HasHooks(file string) bool {
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
		return false
	}
	data, _ := os.ReadFile(file) // Compare reports an error
	return hooksKey.MatchString(textOf(string(data)))
}

// HasArguments reports whether a command in a configuration file has arguments. Hooks that wait count too.
func HasArguments(file string) bool {
	data, _ := os.ReadFile(file) // a missing or invalid file has no commands
	cfg, _ := configs.Parse([]byte(withHooks(textOf(string(data)))), file)
	for _, command := range cfg.Commands() {
		if len(command) > 1 {
			return true
		}
	}
	return false
}
