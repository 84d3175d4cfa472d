// Package migrate has the commands for those who come from keepalived or ipvsadm: import and ipvsadm.
package migrate

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/private"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/importer/ipvsadm"
	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived"
	input "github.com/ipvs-ha/ipvs-ha/internal/text/source"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// ImportCommand returns the command ipvs-ha import.
func ImportCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "import",
		Short: "Convert the configuration of another program",
		Args:  cobra.NoArgs,
		RunE:  session.RequireSubcommand,
	}
	cmd.AddCommand(importKeepalivedCommand(), session.OnlyReads(importIpvsadmCommand()))
	return cmd
}

func importKeepalivedCommand() *cobra.Command {
	var id, format string
	var config bool
	cmd := &cobra.Command{
		Use:   "keepalived FILE",
		Short: "Convert keepalived.conf to a table and agent configurations",
		Long: `Convert keepalived.conf to a table and agent configurations.

The command prints the table, in the form that apply reads. It also reads the files that
FILE includes, and the scripts that it names. Run it on the host of FILE, so that it knows
that host's addresses.

For two hosts, run it as root on one of them, with --peer and the address of the other. It
then also writes this host's configuration and a secret, and prints to standard error the
line to run on the other host. That line imports the other host's own file, and prints no
table. You can run both again: they replace no configuration or secret unless you add
--force, which keeps the keys that you have added, and saves the former file as FILE.saved-N.
If you have edited the table, redirect the new one to another file.

If not every user can read FILE, a file that it includes or a script, then the same holds
for the configuration, and for a file to which you redirect the output.

Without --peer, the command needs neither an agent nor root, and changes nothing. With
--config, it prints the configuration of each agent instead of the table.

Notes go to standard error: what you must do by hand, what has no equivalent, which lines
keepalived itself ignores, and what works differently. The table reflects what keepalived
does, even where that is not what the file seems to say. If the import had to leave
services out, or understood nothing, it prints what it has, and exits with status 1. With
--peer, it then prints only the notes, and writes nothing.

With -o json, both the table and the notes are JSON. With -o ipvsadm, the command prints
what the kernel has while all servers are healthy, to compare it with ipvsadm -Sn.`,
		Example: `  ipvs-ha import keepalived --peer 10.9.0.12 /etc/keepalived/keepalived.conf > table.yaml
  ipvs-ha import keepalived /etc/keepalived/keepalived.conf > table.yaml
  ipvs-ha import keepalived --config /etc/keepalived/keepalived.conf`,
		Args: session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if config && format == "ipvsadm" {
				return session.Usagef("-o ipvsadm is for the table, not for --config")
			}
			im, err := readKeepalived(cmd, args[0], id, nil)
			if err != nil {
				return err
			}
			if config {
				err = writeNodes(cmd.OutOrStdout(), im.Nodes, format)
			} else {
				err = writeTable(cmd.OutOrStdout(), im.Document, format)
			}
			if err != nil {
				return err
			}
			// Last, so that a terminal shows them.
			return cmp.Or(writeNotes(cmd.ErrOrStderr(), im.Import, im.name, format), im.Incomplete)
		},
	}
	cmd.Flags().BoolVar(&config, "config", false, "print the configuration of each agent instead of the table")
	cmd.Flags().StringVar(&id, "config-id", "", "use the lines for this host, which begin with @`ID`, as keepalived --config-id does")
	session.FormatFlag(cmd.Flags(), &format, "yaml", "json", "ipvsadm")
	return withPairFlags(session.OnlyReads(cmd), &id)
}

// A conversion is the result of reading keepalived.conf.
type conversion struct {
	*keepalived.Import
	name      string // of the file, for the notes
	isPrivate bool   // not every user can read the file, one that it includes, or a script
}

// readKeepalived converts a file, and makes the command's output as private as what it has read. pair may be nil.
func readKeepalived(cmd *cobra.Command, file, id string, pair *keepalived.Pair) (conversion, error) {
	data, name, err := session.ReadFile(cmd, file)
	if err != nil {
		return conversion{}, err
	}

	c := conversion{name: input.Escape(name), isPrivate: file == "-" || private.Is(file)}
	disk := keepalived.Disk{OnRead: func(name string) { c.isPrivate = c.isPrivate || private.Is(name) }}
	c.Import, err = keepalived.Read(data, name, keepalived.Options{ID: id, Files: disk, Host: keepalivedHost(), Pair: pair})
	if c.isPrivate { // errors and notes quote the files too
		err = cmp.Or(private.Output(cmd.OutOrStdout(), cmd.ErrOrStderr()), err)
	}
	return c, err
}

// installedKeepalived is the file that keepalived reads by default.
const installedKeepalived = "/etc/keepalived/keepalived.conf"

// keepalivedHost describes this machine. If a part is unknown, the import words its notes as it does on a laptop.
func keepalivedHost() *keepalived.Host {
	host := &keepalived.Host{}
	host.Name, _ = os.Hostname()
	host.Config, _ = keepalived.Disk{}.Read(installedKeepalived)
	addresses, _ := net.InterfaceAddrs()
	for _, a := range addresses {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil {
			host.Addresses = append(host.Addresses, prefix.Addr())
		}
	}
	return host
}

func writeTable(out io.Writer, doc ipvs.Document, format string) error {
	if format == "ipvsadm" {
		return writeHealthy(out, doc)
	}
	text, err := configs.FormatTable(doc, format)
	if err == nil {
		_, err = out.Write(text)
	}
	return err
}

// writeHealthy writes the services as they are in the kernel while all servers are healthy: without
// backups.
func writeHealthy(out io.Writer, doc ipvs.Document) error {
	services := slices.Clone(doc.Services)
	for i, s := range services {
		services[i].Destinations = slices.DeleteFunc(slices.Clone(s.Destinations), func(d ipvs.Destination) bool { return d.Backup })
	}
	doc.Services = services
	table, err := doc.Table()
	if err != nil {
		return err
	}
	return ipvsadm.Write(out, table)
}

// writeNodes writes the agent configurations as separate YAML documents.
func writeNodes(out io.Writer, nodes []keepalived.Node, format string) error {
	if format == "json" {
		return session.PrintJSON(out, nodes)
	}
	for i, node := range nodes {
		if i > 0 {
			fmt.Fprintln(out, "---")
		}
		if _, err := fmt.Fprintf(out, "# /etc/ipvs-ha/config.yaml of the %s\n%s", node.Title, node.YAML); err != nil {
			return err
		}
	}
	return nil
}

// noteJSON is the machine-readable form of a note.
type noteJSON struct {
	Kind    keepalived.Kind    `json:"kind"`
	File    string             `json:"file"`
	Line    int                `json:"line"`
	More    []keepalived.Place `json:"more,omitempty"`
	Text    string             `json:"text"` // of the line
	Keyword string             `json:"keyword,omitempty"`
	Note    string             `json:"note"`
	YAML    string             `json:"yaml,omitempty"`
	Table   string             `json:"table,omitempty"`
}

var noteTitles = map[keepalived.Kind]string{
	keepalived.Todo:    "To do by hand",
	keepalived.Lost:    "Without an equivalent",
	keepalived.Ignored: "Mistakes in the file, which keepalived ignores",
	keepalived.Differs: "Works differently",
	keepalived.Dropped: "Not needed",
}

// writeNotes writes the notes, grouped by kind, after a summary.
func writeNotes(out io.Writer, im *keepalived.Import, name, format string) error {
	if format == "json" {
		list := make([]noteJSON, 0, len(im.Notes))
		for _, n := range im.Notes {
			list = append(list, noteJSON{n.Kind, n.File, n.Line, n.More, n.Text, n.Path, n.Reason, n.YAML, n.Table})
		}
		return session.PrintJSON(out, list)
	}
	fmt.Fprintf(out, "%s: %s\n", name, counts(im.Document))
	kind := keepalived.Kind("")
	for _, n := range im.Notes {
		if n.Kind != kind {
			kind = n.Kind
			fmt.Fprintf(out, "\n%s:\n", noteTitles[kind])
		}
		text := n.Reason
		if kind != keepalived.Dropped { // it has many places
			text = notePlace(n, name) + ": " + text
		}
		fmt.Fprintln(out, indented(words(text, n.Verbatim)))
		if n.Table != "" {
			fmt.Fprintf(out, "\n# for the table\n%s\n", n.Table)
		}
		switch {
		case strings.Contains(n.YAML, "\n") || strings.HasPrefix(n.YAML, " "): // indented as in the file, to be pasted
			fmt.Fprintf(out, "\n# for each director's configuration\n%s\n\n", n.YAML)
		case n.YAML != "":
			fmt.Fprintln(out, "      "+n.YAML)
		}
	}
	return nil
}

// counts returns a text like "2 services, 4 destinations, 1 check, 1 VIP".
func counts(doc ipvs.Document) string {
	table, err := doc.Table()
	if err != nil {
		return err.Error() // impossible: the import is valid
	}
	var parts []string
	for _, one := range []struct {
		n    int
		name string
	}{{table.Len(), "service"}, {table.Destinations(), "destination"}, {len(doc.Checks), "check"}, {len(table.OwnedVIPs()), "VIP"}, {len(table.Owned()), "group"}} {
		if one.n > 1 {
			one.name += "s"
		}
		if one.n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", one.n, one.name))
		}
	}
	return cmp.Or(strings.Join(parts, ", "), "no service and no VIP")
}

// notePlace returns the place of a note and its line, or only the keyword if the note has several
// lines or a long one.
func notePlace(n *keepalived.Note, main string) string {
	place := fmt.Sprintf("line %d", n.Line)
	if n.File != main {
		place = fmt.Sprintf("%s line %d", n.File, n.Line)
	}
	if len(n.More) > 0 {
		place += fmt.Sprintf(" and %d more", len(n.More))
	}
	text := strings.Join(strings.Fields(strings.TrimRight(n.Text, "{ \t")), " ")
	switch {
	case n.Path == "":
		return place
	case len(n.More) > 0 || len(text) > 50 || !strings.Contains(text, n.Path):
		text = n.Path
	}
	return place + ", " + text
}

// words splits text where a line may end. Each of the commands stays one word, because a part of it could do harm when pasted.
func words(text string, commands []string) (list []string) {
	for _, command := range commands {
		before, after, found := strings.Cut(text, command)
		if !found {
			continue
		}
		rest := strings.TrimLeft(after, ".,;") // punctuation stays with the command
		list = append(append(list, strings.Fields(before)...), command+strings.TrimSuffix(after, rest))
		text = rest
	}
	return append(list, strings.Fields(text)...)
}

// indented joins words to indented lines of at most 100 characters. A longer word has a line of its own.
func indented(words []string) string {
	var b strings.Builder
	width := 0
	for _, word := range words {
		switch {
		case width == 0:
			b.WriteString("  ")
			width = 2
		case width+1+len(word) > 100:
			b.WriteString("\n    ")
			width = 4
		default:
			b.WriteString(" ")
			width++
		}
		b.WriteString(word)
		width += len(word)
	}
	return b.String()
}
