package table

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/validate"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
)

// ValidateCommand returns the command ipvs-ha validate.
func ValidateCommand() *cobra.Command {
	var files session.FileList
	var kind, format string
	var strict, pedantic bool
	cmd := &cobra.Command{
		Use:   "validate -f FILE|-",
		Short: "Check a table or a configuration, without an agent",
		Long: `Check a table or the configuration of an agent, with the checks of apply and agent. The
command needs no agent and looks at nothing on this machine but the files, so it suits CI.

The keys of a file tell its kind. Several tables are merged, as by apply. Each configuration
is checked alone. A table gets the warnings that need no cluster, and a configuration one for
each hook that looks like a list of scripts, and for each doubtful name of a unit.

It cannot tell whether the directors can take the VIPs, or what a table would change: plan
does. Nor does it know a node's interfaces, secret and commands: doctor does, on the node.

--strict fails on the warnings no-vip, odd-check, odd-sync, odd-anycast, odd-group and
too-large, and --pedantic also on odd-keys and ftp. The others, such as host-wide, are only
printed, because a correct table may have them. -o json shows the code of each warning.

Exit status:
  0  all files are valid
  1  a file is invalid or cannot be read; with --strict or --pedantic, also such a warning
  2  invalid command line`,
		Example: `  ipvs-ha validate -f table.yaml
  ipvs-ha validate -f shop.yaml -f mail.yaml --strict
  ipvs-ha validate -f d1.yaml -f d2.yaml -o json
  ipvs-ha validate --kind config -f - < config.yaml`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			parts, _, err := session.ReadFiles(cmd, files)
			if err != nil {
				return err
			}
			report := validate.Files(kind, parts)
			if format == "json" {
				err = session.PrintJSON(cmd.OutOrStdout(), report)
			} else {
				err = printValidation(cmd, report)
			}
			switch {
			case err != nil:
				return err
			case !report.Valid:
				return session.ErrAttention
			case pedantic && report.Warns(validate.Pedantic):
				return errors.New("--pedantic: the table has warnings")
			case strict && report.Warns(validate.Strict):
				return errors.New("--strict: the table has warnings")
			}
			return nil
		},
	}
	session.FileFlag(cmd, &files)
	cmd.Flag("file").Usage = "table or configuration `file` in YAML or JSON; - reads standard input; may be repeated"
	session.ChoiceFlag(cmd.Flags(), &kind, "kind", "", "`kind` of all files: auto, table or config", validate.Auto, validate.Table, validate.Config)
	cmd.Flags().BoolVar(&strict, "strict", false, "fail on warnings about VIPs, checks, sync, groups and size")
	cmd.Flags().BoolVar(&pedantic, "pedantic", false, "like --strict, and also fail on keys that do not work together")
	session.FormatFlag(cmd.Flags(), &format, "text", "json")
	return session.OnlyReads(cmd)
}

// printValidation prints the verdicts to standard output, and mistakes and warnings to standard error.
func printValidation(cmd *cobra.Command, report validate.Report) error {
	for _, r := range report.Results {
		verdict := map[string]string{validate.Table: "table", validate.Config: "configuration"}[r.Kind]
		if r.Valid {
			if verdict = "valid " + verdict; r.Kind == validate.Table {
				verdict += fmt.Sprintf(" (services: %d, VIPs: %d)", r.Table.Len(), len(r.Table.AllVIPs()))
			}
			verdict += "\n  not checked: " + r.NotChecked
			session.Warn(cmd, r.Warnings)
		} else {
			verdict = "invalid " + verdict
			fmt.Fprintln(cmd.ErrOrStderr(), source.EscapeLines(r.Err.Error()))
		}
		if _, err := fmt.Fprintf(cmd.OutOrStdout(), "%s: %s\n", source.Escape(strings.Join(r.Files, ", ")), verdict); err != nil {
			return err
		}
	}
	return nil
}

// SchemaCommand returns the command ipvs-ha schema.
func SchemaCommand() *cobra.Command {
	schemas := map[string]func() []byte{validate.Table: configs.TableSchema, validate.Config: configs.ConfigSchema}
	return &cobra.Command{
		Use:   "schema table|config",
		Short: "Print the JSON Schema of a table or a configuration",
		Long: `Print the JSON Schema of a table, or of the configuration of an agent. With it, an editor
completes and explains keys, and marks unknown ones. The packages have both schemas in
/usr/share/ipvs-ha. A schema knows no rules between values: validate checks those.`,
		Example: `  ipvs-ha schema table > table.schema.json
  ipvs-ha schema config > config.schema.json`,
		Args:              session.NamedArgs,
		ValidArgsFunction: cobra.FixedCompletions([]string{validate.Table, validate.Config}, cobra.ShellCompDirectiveNoFileComp),
		RunE: func(cmd *cobra.Command, args []string) error {
			schema := schemas[strings.ToLower(args[0])]
			if schema == nil {
				return session.Usagef("schema: %q: must be table or config", args[0])
			}
			_, err := cmd.OutOrStdout().Write(schema())
			return err
		},
	}
}
