package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/nodefiles"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/private"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
)

// underSystemd reports whether the units can run this configuration.
func (s *Setup) underSystemd() bool {
	return s.File == nodefiles.DefaultConfig && nodefiles.HasSystemd()
}

// write makes the host have the files, and the service if no package provides it.
func (s *Setup) write(ctx context.Context, files []nodefiles.File) (changed bool, err error) {
	var service []nodefiles.File
	if s.underSystemd() && os.Geteuid() == 0 && nodefiles.OtherUnit() == "" {
		if service, err = nodefiles.ServiceFiles(s.IsWitness); err != nil {
			return false, err
		}
	}
	changes, err := nodefiles.Compare(slices.Concat(service, files))
	if err != nil {
		return false, err
	}
	out := s.Out
	replaces := false
	for _, c := range changes {
		fmt.Fprint(out, source.EscapeLines(c.Conflict))
		replaces = replaces || c.Conflict != ""
	}
	if replaces && !s.Force {
		return false, errors.New("nothing was written, because existing files differ; to replace them, add --force")
	}
	// The service comes first: the secret must belong to its user.
	changed, err = writeChanged(out, service)
	activates := len(service) > 0 && (changed || !nodefiles.HasUser())
	if err == nil && activates {
		changed, err = true, nodefiles.Activate(ctx)
	}
	if err != nil {
		return false, err
	}
	wrote, err := writeChanged(out, files)
	if err != nil {
		return false, err
	}

	// The module comes last: its options depend on the configuration.
	fitted := s.fitModule(ctx)
	if activates && !s.IsWitness {
		// A cluster that only holds VIPs needs no ip_vs, and status reports it if a service does.
		_ = exec.CommandContext(ctx, "modprobe", "--quiet", "ip_vs").Run()
	}

	switch changed = changed || wrote || fitted; {
	case !changed:
		fmt.Fprintln(out, "no change")
	case replaces && s.underSystemd():
		fmt.Fprintln(out, "if the agent runs, restart it: ipvs-ha turn -- systemctl restart ipvs-ha")
	case replaces:
		fmt.Fprintln(out, "if the agent runs, restart it")
	}
	return changed, nil
}

func writeChanged(out io.Writer, files []nodefiles.File) (bool, error) {
	changes, err := nodefiles.Compare(files)
	for _, c := range changes {
		saved, err := c.Save()
		if err != nil {
			return false, fmt.Errorf("save %s before replacing it: %w", c.Path, err)
		}
		if saved != "" {
			fmt.Fprintln(out, "saved the former file as", saved)
		}

		if err := c.Write(); err != nil {
			return false, err
		}
		fmt.Fprintln(out, "wrote", c.Path)
	}
	return len(changes) > 0, err
}

// guardOutput makes the output private if it will have the secret, or entries of track from a private file.
func (s *Setup) guardOutput(n nodefiles.Node) error {
	printsSecret := s.Join == "" && len(n.Join) > 1 && s.SecretFile == ""
	if printsSecret || len(s.former.Track) > 0 && private.Is(s.File) {
		return private.Output(s.Out)
	}
	return nil
}

// lineFor completes a command for another node with the secret, which is text, and says what to do with the line.
func (s *Setup) lineFor(command, text string) (line, hint string) {
	if s.SecretFile != "" { // whoever has the secret in a file does not want it in a log
		return nodefiles.WithSecretFile(command, s.SecretFile), "run this line as root. It needs the same secret"
	}
	return nodefiles.WithSecret(command, text), "run this line as root (sudo goes after the |). It contains the cluster's secret"
}

// printJoinLines prints the commands that set up the other nodes.
func (s *Setup) printJoinLines(out io.Writer, n nodefiles.Node, text string) {
	where := "every other node"
	if n.Pair {
		where = n.Join[1]
	}
	if text == "" {
		fmt.Fprintf(out, "\nThis cluster has no secret, so copy the file to %s, and change node and cluster.address there.\n", where)
		return
	}

	n.Sync = cmp.Or(n.Sync, s.Sync) // "none" is passed on too
	line, hint := s.lineFor(n.JoinLine(s.Interface, false)+s.removals(n, false), text)
	fmt.Fprintf(out, "\nOn %s, %s:\n  %s\n", where, hint, line)
	if len(n.Witness) > 0 {
		line, _ := s.lineFor(n.JoinLine(s.Interface, true)+s.removals(n, true), text)
		fmt.Fprintf(out, "On the witness, %s, run:\n  %s\n", n.Witness[0], line)
	}
}

// printNext prints what to do after the files are written.
func (s *Setup) printNext(out io.Writer, n nodefiles.Node, text string) {
	fmt.Fprintf(out, "this node is %s at %s\n", n.Name, n.Address)
	tracked := nodefiles.ReadFormer(s.File).Entries() // with those that the file has kept
	for _, entry := range tracked {
		fmt.Fprintf(out, "this director tracks %s\n", entry)
	}
	if s.Join == "" && len(n.Join) > 1 {
		if len(n.Track) == 0 { // the other nodes may not have been set up yet
			n.Track = nodefiles.PlainEntries(tracked)
		}
		s.printJoinLines(out, n, text)
	}
	if len(n.Join) > 1 || s.Join != "" {
		printPorts(out, n.Sync)
	}
	fmt.Fprintf(out, "\nStart each node, in any order, and look at the cluster:\n  %s\n  ipvs-ha status\n", s.startCommand("ipvs-ha", "agent"))
	if len(n.Initial) > 0 {
		fmt.Fprintf(out, "A new cluster takes %s by itself. An existing one keeps its VIPs: see ipvs-ha vip --help.\n", strings.Join(n.Initial, ", "))
	} else if s.Join == "" && n.VIP != "" {
		fmt.Fprintln(out, "Then add a service (see ipvs-ha service add --help), or only a virtual address:\n  ipvs-ha vip add ADDRESS")
	}
	if n.Expect == 2 && !n.Pair {
		warnOfTwoVoters(out, n.VIP != "" && len(n.Witness) == 0)
	}
}

// printPorts says what firewalls must pass. sync is the interface for multicast sync.
func printPorts(out io.Writer, sync string) {
	fmt.Fprintln(out, "\nFirewalls must pass ports 7400 and 7401, TCP and UDP, between all nodes. Open them only to the nodes' addresses.")
	if sync != "" && sync != "none" {
		fmt.Fprintf(out, "Directors must also accept the sync daemon's multicast on %s, by default UDP port 8848, only from each other and the hosts that they replace.\n", sync)
	}
}

// startCommand returns the line that starts a unit, or without systemd its subcommand.
func (s *Setup) startCommand(unit, subcommand string) string {
	if s.underSystemd() {
		return "systemctl enable --now " + unit
	}
	return "ipvs-ha " + subcommand + " --config " + nodefiles.Quote(s.File)
}

// warnOfOtherVIPs names the commands that give an existing cluster the new vip.initial in place of the former one.
func (s *Setup) warnOfOtherVIPs(former []netip.Prefix) {
	now, err := configs.Load(s.File)
	if err != nil || len(now.VIP.Initial) == 0 { // leaving the flag out is no request to delete the VIPs
		return
	}
	var commands []string
	for _, p := range now.VIP.Initial {
		if !slices.Contains(former, p) {
			commands = append(commands, "ipvs-ha vip add "+strings.TrimSuffix(p.String(), fmt.Sprint("/", p.Addr().BitLen())))
		}
	}
	for _, p := range former {
		if !slices.ContainsFunc(now.VIP.Initial, func(q netip.Prefix) bool { return q.Addr() == p.Addr() }) {
			commands = append(commands, "ipvs-ha vip delete "+p.Addr().String())
		}
	}
	if len(commands) > 0 {
		fmt.Fprintf(s.Warnings, "\nwarning: another --initial-vip has no effect on a cluster that has already had VIPs or services. "+
			"To change its VIPs, run this on one node:\n  %s\n", strings.Join(commands, "\n  "))
	}
}

// warnOfTwoVoters ends the output, so that it is not overlooked.
func warnOfTwoVoters(out io.Writer, canPair bool) {
	const warning = "These two nodes do NOT fail over: if either is lost, nobody serves.\nTo add a witness later, run: ipvs-ha members add --witness"
	if canPair {
		fmt.Fprintf(out, "\n%s\n%s\nFor a pair, run setup again on both with --pair --force.\n", pairOrWitness, warning)
	} else {
		fmt.Fprintf(out, "\n%s\n", warning)
	}
}
