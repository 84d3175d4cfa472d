package migrate

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/nodefiles"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/setup"
	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived"
)

// A pairImport is "import keepalived" with --peer or --join, which writes the files of this host.
type pairImport struct {
	setup.Setup
	id       *string // --config-id
	networks []string
	checksum string // of the table
}

// withPairFlags adds --peer to "import keepalived", and the flags of the line that it prints.
func withPairFlags(cmd *cobra.Command, id *string) *cobra.Command {
	p := pairImport{id: id}
	flags := cmd.Flags()
	flags.StringVar(&p.Peer, "peer", "", "on the first of two hosts: `address` of the other; writes this host's configuration for a pair")
	flags.BoolVar(&p.Force, "force", false, "with --peer or --join: replace existing files that differ")
	flags.StringVar(&p.File, "config-file", nodefiles.DefaultConfig, "with --peer or --join: configuration `file` to write")
	flags.StringVar(&p.Name, "node", "", "with --peer or --join: `name` of this node (default the host name)")
	flags.StringVar(&p.Cluster, "cluster", "", "with --peer or --join: `name` of the cluster (default lb with the virtual_router_id)")
	flags.StringVar(&p.Join, "join", "", "in the line for the second host: `addresses` of the first and the second host")
	flags.StringArrayVar(&p.networks, "network", nil, "in that line: a network of the table, as `NAME=VIP`; a VIP without a name is on vip.interface")
	flags.StringVar(&p.checksum, "table-checksum", "", "in that line: refuse a file whose VIPs, groups and services do not have this `checksum`")
	flags.StringVar(&p.SecretFile, "secret-file", "", "with --peer or --join: read the cluster's secret from this `file`, or with - from standard input, and never print it")
	flags.StringVar(&p.Secret, "secret", "", "with --join: the cluster's `secret`, which other users can see here; prefer --secret-file")
	flags.StringVar(&p.Checksum, "secret-checksum", "", "with --join: refuse a secret that does not have this `checksum`")
	session.MarkCommaList(flags, "join")

	onlyPrint := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := p.checkFlags(cmd, args[0]); err != nil {
			return err
		}
		if !flags.Changed("peer") && !flags.Changed("join") {
			return onlyPrint(cmd, args)
		}
		err := p.run(cmd, args[0])
		if errors.As(err, new(setup.FlagError)) {
			return session.Usagef("import keepalived: %w", err)
		}
		return err
	}
	return cmd
}

// checkFlags returns an error if the flags contradict each other.
func (p *pairImport) checkFlags(cmd *cobra.Command, file string) error {
	given := cmd.Flags().Changed
	writes := given("peer") || given("join")
	for _, name := range []string{"force", "config-file", "node", "cluster", "secret-file"} {
		if given(name) && !writes {
			return session.Usagef("import keepalived: --%s has no effect without --peer", name)
		}
	}
	for _, name := range []string{"network", "table-checksum", "secret", "secret-checksum"} {
		if given(name) && !given("join") {
			return session.Usagef("import keepalived: --%s belongs to the line with --join; copy the whole line that --peer has printed", name)
		}
	}

	switch {
	case given("peer") && given("join"):
		return session.Usagef("import keepalived: --peer is for the first host, --join is for the second; there, run the printed line as it is")
	case given("join") && (p.Join == "" || p.Cluster == "" || p.Secret+p.SecretFile == ""):
		return session.Usagef("import keepalived: --join needs two addresses, --cluster and --secret-file; copy the whole line that --peer has printed")
	case given("secret") && given("secret-file"):
		return session.Usagef("import keepalived: --secret and --secret-file are mutually exclusive")
	case given("secret-file") && p.SecretFile == "":
		return session.Usagef("import keepalived: --secret-file is empty; leave it out to create a secret")
	case p.SecretFile == "-" && (file == "-" || file == "/dev/stdin"):
		return session.Usagef("import keepalived: standard input cannot hold both keepalived.conf and the secret; name a file for one of them")
	case p.SecretFile == "-" && session.IsTerminal(cmd.InOrStdin()):
		return session.Usagef("import keepalived: --secret-file - reads the secret from a pipe, but standard input is a terminal")
	case writes && given("config"):
		return session.Usagef("import keepalived: --config only prints configurations, and --peer writes one; to write another file, use --config-file FILE")
	case writes && cmd.Flag("output").Value.String() != "yaml":
		return session.Usagef("import keepalived: --peer prints the table as YAML, and the next steps as text; for another format, import again without --peer")
	}
	return nil
}

// run imports file. Only the table goes to standard output, so that redirecting it hides nothing else.
func (p *pairImport) run(cmd *cobra.Command, file string) error {
	p.Out = cmd.ErrOrStderr()
	pair, err := p.FindPair()
	if err != nil {
		return err
	}

	if p.SecretFile != "" { // it may be a pipe
		p.Secret, err = session.UnlessInterrupted(cmd.Context(), func() (string, error) { return nodefiles.ReadSecret(p.SecretFile, cmd.InOrStdin()) })
		if err != nil {
			return err
		}
	}

	pair.Node = p.Name
	if p.Join != "" {
		if pair.First, err = p.shared(); err != nil {
			return err
		}
	}

	im, err := session.UnlessInterrupted(cmd.Context(), func() (conversion, error) { return readKeepalived(cmd, file, *p.id, &pair) })
	if err != nil {
		return err
	}

	if p.Join == "" && im.Incomplete == nil {
		if err := writeTable(cmd.OutOrStdout(), im.Document, "yaml"); err != nil {
			return err
		}
	}
	if err := writeNotes(p.Out, im.Import, im.name, "yaml"); err != nil {
		return err
	}
	fmt.Fprintln(p.Out)
	if im.Incomplete != nil {
		return fmt.Errorf("%w\nNothing was written. Make a copy beside the file, correct or delete those lines in it, and import the copy", im.Incomplete)
	}

	return p.WriteImported(cmd.Context(), pair.Peer, im.Import, p.lineForPeer(file, im.Director), im.isPrivate)
}

// lineForPeer returns the beginning of the command for the second host.
func (p *pairImport) lineForPeer(file string, d *keepalived.Director) string {
	path, err := filepath.Abs(file)
	isStream := file == "-" || path == "/dev/stdin" || strings.HasPrefix(path, "/dev/fd/")
	if isStream || err != nil {
		path = installedKeepalived
	}
	line := "ipvs-ha import keepalived " + nodefiles.Quote(path)

	if *p.id != "" && d.PeerID != "" { // otherwise keepalived goes by the host names
		line += " --config-id " + nodefiles.Quote(d.PeerID)
	}
	for _, name := range slices.Sorted(maps.Keys(d.Shared.Networks)) {
		line += " --network " + strings.TrimPrefix(name+"="+d.Shared.Networks[name].String(), "=")
	}
	return line + " --table-checksum " + d.Shared.Checksum
}

// shared returns what lineForPeer has passed on.
func (p *pairImport) shared() (*keepalived.Shared, error) {
	shared := &keepalived.Shared{Networks: map[string]netip.Addr{}, Checksum: p.checksum}
	for _, text := range p.networks {
		name, address, isNamed := strings.Cut(text, "=")
		if !isNamed {
			name, address = "", text
		}
		vip, err := netip.ParseAddr(address)
		if err != nil {
			return nil, session.Usagef("import keepalived: --network %q is neither NAME=VIP nor a VIP; run the printed line as it is", text)
		}
		shared.Networks[name] = vip
	}
	return shared, nil
}
