package setup

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/nodefiles"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// WriteModule writes or deletes the options with which the kernel will next load ip_vs. It neither loads nor unloads the module.
// The packages call it, and so does the unit before each start of the agent.
func (s *Setup) WriteModule(ctx context.Context) (changed bool, err error) {
	config := nodefiles.ReadFormer(s.File) // a package is installed before there is one
	isWitness := s.IsWitness || strings.EqualFold(config.Role, string(configs.Witness))
	mayUseBPF := !strings.EqualFold(config.Sync.Reader, string(configs.Proc)) && unitAllowsBPF(ctx)

	if !isWitness && conns.WantsLargerTable(os.DirFS("/"), host.Linux(), mayUseBPF) {
		return writeChanged(s.Out, []nodefiles.File{nodefiles.ModuleFile(conns.TableBits)})
	}

	if _, err := os.Lstat(nodefiles.ModuleOptions); err != nil {
		return false, nil
	}
	if err := os.Remove(nodefiles.ModuleOptions); err != nil {
		return false, err
	}
	fmt.Fprintln(s.Out, "deleted", nodefiles.ModuleOptions)
	return true, nil
}

// fitModule calls WriteModule if this command sets up the host itself, and neither a draft nor a container. The agent works with
// any options, so a failure is only a warning.
func (s *Setup) fitModule(ctx context.Context) (changed bool) {
	_, err := os.Stat(filepath.Dir(nodefiles.ModuleOptions))
	loadsModules := err == nil || nodefiles.HasSystemd()
	if s.File != nodefiles.DefaultConfig || os.Geteuid() != 0 || !loadsModules {
		return false
	}

	if changed, err = s.WriteModule(ctx); err != nil {
		fmt.Fprintf(s.Warnings, "warning: cannot set the size of the kernel's hash table: %v; see docs/reference/connections.md#the-hash-table\n", err)
	}
	return changed && err == nil
}

// unitAllowsBPF reports false if the administrator has taken a capability of the BPF reader from the agent's unit.
func unitAllowsBPF(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // the agent's start waits for this
	defer cancel()

	// Without systemd, there is no output. A unit that is missing, or runs as root, has no ambient capabilities.
	sets, _ := exec.CommandContext(ctx, "systemctl", "show", "--value", "--property=AmbientCapabilities,CapabilityBoundingSet", "ipvs-ha.service").Output()
	for set := range strings.Lines(string(sets)) {
		names := strings.Fields(set)
		lacks := func(name string) bool { return !slices.Contains(names, name) }
		if len(names) > 0 && slices.ContainsFunc([]string{"cap_bpf", "cap_perfmon", "cap_syslog"}, lacks) {
			return false
		}
	}
	return true
}
