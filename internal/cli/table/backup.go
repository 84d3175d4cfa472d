package table

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/private"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/durable"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
)

const backupTimeout = time.Minute // the size is not known in advance

// BackupCommand returns the command ipvs-ha backup.
func BackupCommand(o *session.Options) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:   "backup FILE",
		Short: "Save the table, its history, drains, preferences and tokens",
		Long: `Save the table, its history, drains, preferences and tokens in a file for restore. It needs
the role admin, and a majority of the nodes, a director of a pair that serves alone, or the
survivor among reinstalled hosts. The file has mode 0600, and is written completely or not
at all.

Without --force, backup replaces only an earlier backup of the same cluster, and never
replaces a table with an empty one. If FILE is -, the backup goes to standard output.

The default timeout is 1m.`,
		Example: `  ipvs-ha backup /var/backups/lb.backup
  ipvs-ha backup - | gpg --encrypt --recipient ops > lb.backup.gpg`,
		Args: session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			path := args[0]
			switch {
			case path == "":
				return session.Usagef("backup: FILE is empty")
			case path == "-" && (session.IsTerminal(cmd.OutOrStdout()) || o.Output != "text"):
				return session.Usagef("backup: - writes binary data: send standard output to a program, and leave out -o")
			case !cmd.Flags().Changed("timeout"):
				o.Timeout = backupTimeout
			}
			if path == "-" {
				if err := private.Output(cmd.OutOrStdout()); err != nil {
					return err
				}
			}

			var file []byte
			err := o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) (err error) {
				file, err = client.Backup(ctx)
				return err
			})
			if err != nil {
				return err
			}
			b, err := fsm.ReadBackup(file)
			if err != nil {
				return fmt.Errorf("nothing was written: this command cannot check the agent's backup: %w", err)
			}
			result := saved{File: path, BackupInfo: impact.OfBackup(b), Warnings: backupWarnings(b)}
			if path == "-" {
				_, err = cmd.OutOrStdout().Write(file)
			} else if err = saveBackup(path, file, b, force); err == nil {
				err = o.PrintResult(cmd, result, path+": saved "+describeBackup(result.BackupInfo))
			}
			if err == nil {
				session.Warn(cmd, result.Warnings)
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "replace FILE, whatever it contains")
	o.ResultFlag(cmd.Flags())
	return cmd
}

// saved is the output of the command in JSON and YAML.
type saved struct {
	File string `json:"file"`
	api.BackupInfo
	Warnings []api.Warning `json:"warnings,omitempty"`
}

func describeBackup(b api.BackupInfo) string {
	return fmt.Sprintf("revision %d of cluster %s (services: %d, VIPs: %d, drained servers: %d, tokens: %d)", b.Revision, b.Cluster, b.Services, b.VIPCount, b.Drains, b.Tokens)
}

func backupWarnings(b *fsm.Backup) (warnings []api.Warning) {
	if b.Empty() {
		warnings = append(warnings, api.Warning{Code: "empty", Message: "the table is empty, or has no servers: keep your earlier backups"})
	}
	if b.Unconfirmed != 0 {
		warnings = append(warnings, api.Warning{Code: "unconfirmed", Message: fmt.Sprintf("the backup leaves out revision %d, which is not confirmed yet", b.Unconfirmed)})
	}
	return warnings
}

// saveBackup writes file, whose content is b, to path.
func saveBackup(path string, file []byte, b *fsm.Backup, force bool) error {
	target := path
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		info, err := os.Stat(path)
		if err == nil && !info.Mode().IsRegular() {
			err = errors.New("not a regular file; name a file, or - for standard output")
		}
		if err == nil {
			target, err = filepath.EvalSymlinks(path) // a link stays a link
		}
		if err != nil {
			return fmt.Errorf("write %s: %w", path, err)
		}
		if !force && info.Size() > 0 { // mktemp makes an empty one
			if err := checkReplace(target, b); err != nil {
				return fmt.Errorf("%s was not replaced: %w; choose another name, or add --force", path, err)
			}
		}
	}
	if err := durable.ReplaceShared(target, file); err != nil {
		var temporary *fs.PathError // its name means nothing to the user
		if errors.As(err, &temporary) {
			err = temporary.Err
		}
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// checkReplace returns why b must not replace the file at path.
func checkReplace(path string, b *fsm.Backup) error {
	file, err := session.ReadAtMost(path, fsm.MaxBackup+1) // ReadBackup enforces the limit
	if err != nil {
		return err
	}
	earlier, err := fsm.ReadBackup(file)
	if err != nil {
		return err
	}
	return b.Replaces(earlier)
}
