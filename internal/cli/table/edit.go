package table

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// EditCommand returns the command ipvs-ha edit.
func EditCommand(o *session.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "edit [SERVICE]",
		Short: "Change the table, or one service, in your editor",
		Long: `Change the table, or one service, in your editor: $VISUAL, $EDITOR or vi. After the editor
exits, the command shows the changes and asks, as apply does. If the new text is refused, or
if the table has changed in the meantime, the command names the file that holds your text.`,
		Example: "  ipvs-ha edit web",
		Args:    session.NamedArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if !session.CanAsk(cmd) {
				return session.Usagef("edit: needs a terminal; in a script, use get and apply")
			}
			view, err := o.FetchTable(cmd)
			if err != nil {
				return err
			}
			noteWithheld(cmd.ErrOrStderr(), "ipvs-ha: ", view.Table.Checks(), notATable)
			shown := view.Table.Document()
			if len(args) > 0 {
				err = o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) (err error) {
					shown, err = documentOf(ctx, client, view.Table, args)
					return err
				})
				if err != nil {
					return err
				}
				shown.Checks = view.Table.Checks() // the service may use them
			}
			before, err := configs.FormatTable(shown, "yaml")
			if err != nil {
				return err
			}
			file, after, err := editText(cmd, before)
			if err != nil {
				return err
			}
			if bytes.Equal(before, after) {
				os.Remove(file)
				return session.ErrDeclined
			}
			doc, err := configs.ParseTable(after, file)
			if err == nil {
				if len(args) > 0 {
					doc = merge(view.Table, shown.Services[0].Key, doc)
				}
				// The text had all keys, so one that is missing was deleted on purpose.
				doc.VIPs = cmp.Or(doc.VIPs, &ipvs.VIPs{})
				doc.Groups = append(ipvs.Groups{}, doc.Groups...)
				err = o.ApplyAsking(cmd, api.Write{Replace: &doc, IfRevision: &view.Revision})
			}
			if err != nil {
				fmt.Fprintf(cmd.ErrOrStderr(), "your text is in %s\n", file)
				return err
			}
			os.Remove(file)
			return nil
		},
	}
	session.ChangeFlags(cmd, o)
	session.NowFlag(cmd, o)
	return cmd
}

// editText runs the editor on a temporary file with text, and returns its name and its new content.
func editText(cmd *cobra.Command, text []byte) (file string, after []byte, err error) {
	f, err := os.CreateTemp("", "ipvs-ha-*.yaml")
	if err != nil {
		return "", nil, err
	}
	_, err = f.Write(text)
	if closed := f.Close(); err == nil {
		err = closed
	}
	if err != nil {
		return "", nil, err
	}
	editor := cmp.Or(os.Getenv("VISUAL"), os.Getenv("EDITOR"), "vi")
	run := exec.CommandContext(cmd.Context(), "sh", "-c", editor+` "$1"`, "sh", f.Name()) // the variable may have arguments
	run.Stdin, run.Stdout, run.Stderr = cmd.InOrStdin(), cmd.OutOrStdout(), cmd.ErrOrStderr()
	if err := run.Run(); err != nil {
		os.Remove(f.Name())
		return "", nil, fmt.Errorf("editor %s: %w; set $EDITOR to another one", editor, err)
	}
	after, err = os.ReadFile(f.Name())
	return f.Name(), after, err
}

// merge returns t as a document. The services of doc replace the service with that key, and the checks
// of doc replace all checks. Other settings change only if doc has them.
func merge(t ipvs.Table, key ipvs.ServiceKey, doc ipvs.Document) ipvs.Document {
	whole := t.Document()
	rest := slices.DeleteFunc(whole.Services, func(s ipvs.Service) bool { return s.Key == key })
	whole.Services, whole.Checks = append(rest, doc.Services...), doc.Checks
	whole.Sync, whole.Timeouts, whole.VIPs = cmp.Or(doc.Sync, whole.Sync), cmp.Or(doc.Timeouts, whole.Timeouts), cmp.Or(doc.VIPs, whole.VIPs)
	whole.PersistentClients = cmp.Or(doc.PersistentClients, whole.PersistentClients)
	if doc.Groups != nil {
		whole.Groups = doc.Groups
	}
	return whole
}
