package nodefiles

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
)

// JoinLine returns the command that sets up another node like n, without the secret. iface is n's interface to
// the other nodes.
func (n Node) JoinLine(iface string, witness bool) string {
	line := "ipvs-ha setup"
	if n.Pair {
		line += " --pair"
	}
	if n.ChangesAlone {
		line += " --changes-alone"
	}
	line += " --join " + Quote(strings.Join(n.Join, ",")) + " --cluster " + Quote(n.Cluster)
	if witness {
		return line + " --witness"
	}
	line += trackFlags(n.Track)
	for _, address := range n.Initial {
		line += " --initial-vip " + Quote(address)
	}
	if n.Sync != "" {
		line += " --sync-interface " + Quote(n.Sync)
	}
	if n.VIP != iface && !n.IsWitness {
		line += " --vip " + Quote(cmp.Or(n.VIP, "none"))
	}
	return line
}

// WithSecret completes a command with the first secret in text. The shell itself prints the secret, so it is in no
// program's arguments, and in no log of sudo. The flag comes last, so that a line that is cut short is refused.
func WithSecret(command, text string) string {
	inUse := secretLines(text)[0]
	if secret.HasChecksum(inUse) {
		return "echo " + inUse + " | " + likeThisCommand(command) + " --secret-file -"
	}

	// The checksum cannot become a part of this secret: that would change the keys. Some shells' echo interprets backslashes.
	return "printf %s " + Quote(inUse) + " | " + likeThisCommand(command) + " --secret-checksum " + secret.Checksum(inUse) + " --secret-file -"
}

// WithSecretFile completes a command with the file of the secret.
func WithSecretFile(command, file string) string {
	return likeThisCommand(command) + " --secret-file " + Quote(file)
}

// likeThisCommand puts sudo before a command if sudo has started this program. In front of a pipe it would be in the wrong place.
func likeThisCommand(command string) string {
	if program, _, _ := strings.Cut(os.Getenv("SUDO_COMMAND"), " "); filepath.Base(program) == "ipvs-ha" {
		return "sudo " + command
	}
	return command
}

var plainWord = lazy.MustCompile(`^[\w.,:/+=-]+$`)

// Quote returns text as one word for a shell.
func Quote(text string) string {
	if plainWord().MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// unneeded are the other keys that a JoinLine passes on, or that other nodes do not need.
var unneeded = []string{"data_dir", "cluster.allow_two_voters", "track"}

// Load returns the node that a configuration file describes, and the keys in it that a JoinLine does not pass on.
func Load(file string) (n Node, cfg configs.Config, left []string, err error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return n, cfg, nil, asRoot(err)
	}
	if cfg, err = configs.Parse(data, file); err != nil {
		return n, cfg, nil, err
	}
	n = Node{
		Name: cfg.Node, Cluster: cfg.Cluster.Name, Address: cfg.Cluster.Address, Join: cfg.Cluster.Join, Expect: cfg.Cluster.Expect,
		IsWitness: cfg.Role == configs.Witness, Pair: cfg.Cluster.Pair, Sync: cfg.Sync.Interface, VIP: cfg.VIP.Interface,
		ChangesAlone: cfg.Cluster.Pair && cfg.Cluster.ChangesAlone,
	}
	for _, p := range cfg.VIP.Initial {
		n.Initial = append(n.Initial, strings.TrimSuffix(p.String(), fmt.Sprint("/", p.Addr().BitLen())))
	}
	var keys map[string]any
	if err := yaml.Unmarshal([]byte(textOf(string(data))), &keys); err != nil {
		return n, cfg, nil, fmt.Errorf("%s: %w", file, err)
	}
	for key, value := range keys {
		if section, ok := value.(map[string]any); ok && slices.Contains(sections, key) {
			for inner := range section {
				left = append(left, key+"."+inner)
			}
		} else {
			left = append(left, key)
		}
	}
	left = slices.DeleteFunc(left, func(key string) bool { return n.decides(key) || slices.Contains(unneeded, key) })
	if len(cfg.Track) > 0 {
		// The line's arguments reach the process list and the log of sudo.
		private := slices.ContainsFunc(cfg.Track, mayHavePassword)
		track, err := yaml.Marshal(keys["track"])
		if private || err != nil || n.SetTrack([]string{string(track)}) != nil || len(n.Track) != len(cfg.Track) {
			n.Track, left = nil, append(left, "track")
		}
	}
	slices.Sort(left)
	return n, cfg, left, nil
}
