package cli

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
)

func versionCommand(version string) *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Print the version",
		Example: "  ipvs-ha version",
		Args:    cobra.NoArgs,
		Run: func(cmd *cobra.Command, _ []string) {
			fmt.Fprintln(cmd.OutOrStdout(), session.VersionText(version))
		},
	}
}

// manCommand generates the man pages from the help texts.
func manCommand(root *cobra.Command, version string) *cobra.Command {
	return &cobra.Command{
		Use:     "man DIRECTORY",
		Short:   "Write the man pages to a directory",
		Example: "  ipvs-ha man /usr/local/share/man/man8",
		Args:    session.NamedArgs,
		RunE: func(_ *cobra.Command, args []string) error {
			if err := os.MkdirAll(args[0], 0o755); err != nil {
				return err
			}
			if err := writeAliasPages(root, args[0]); err != nil {
				return err
			}
			root.DisableAutoGenTag, root.Long = true, root.Long+"\n\n"+exitStatuses
			return doc.GenManTree(root, &doc.GenManHeader{Section: "8", Source: "ipvs-ha " + version}, args[0])
		},
	}
}

// writeAliasPages lets man find the page of a command under its other names.
func writeAliasPages(root *cobra.Command, dir string) error {
	for _, c := range root.Commands() {
		for _, alias := range c.Aliases {
			link := fmt.Appendf(nil, ".so man8/ipvs-ha-%s.8\n", c.Name())
			if err := os.WriteFile(filepath.Join(dir, "ipvs-ha-"+alias+".8"), link, 0o644); err != nil {
				return err
			}
		}
	}
	return nil
}
