package host

import (
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/nodefiles"
)

//go:embed checker-root.conf
var rootDropIn []byte

const (
	// systemd reads this name after the override.conf of "systemctl edit".
	rootDropInPath = "/etc/systemd/system/ipvs-ha-checker.service.d/privileges.conf"

	rootMeaning = `All hooks and checks on this host run as root, without a sandbox. Whoever can change config.yaml or a
script controls the host, and whoever can change the table chooses the arguments of checks.commands.`
	defaultMeaning = "Commands run without privileges, unless your own settings give them some: systemctl cat ipvs-ha-checker"
)

func privilegesCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "privileges root|default",
		Short: "Give this host's commands root's full rights, or take them back",
		Long: "Change the systemd unit ipvs-ha-checker, and restart it if it runs.\n\nroot: " + rootMeaning +
			"\n\ndefault: Daemons that scripts have started are killed.\n" + defaultMeaning,
		Example:   "  ipvs-ha checker privileges root",
		ValidArgs: []string{"root", "default"},
		Args:      cobra.MatchAll(cobra.ExactArgs(1), cobra.OnlyValidArgs),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !nodefiles.HasSystemd() {
				return errors.New("this host does not run systemd; start ipvs-ha checker as the user whose rights the commands need")
			}
			return setPrivileges(cmd, rootDropInPath, args[0] == "root")
		},
	}
}

// setPrivileges writes or removes the drop-in at path, and puts that into effect.
func setPrivileges(cmd *cobra.Command, path string, root bool) error {
	meaning, err := defaultMeaning, nodefiles.CheckWritable(path)
	if err == nil && root {
		meaning, err = rootMeaning, errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, rootDropIn, 0o644))
	} else if err == nil {
		err = os.RemoveAll(path)
	}
	if err != nil {
		return err
	}
	for _, args := range [][]string{{"daemon-reload"}, {"try-restart", "ipvs-ha-checker.service"}} {
		if out, err := exec.CommandContext(cmd.Context(), "systemctl", args...).CombinedOutput(); err != nil {
			return fmt.Errorf("the change of %s is not in effect yet: systemctl %s: %w: %s", path, args[0], err, out)
		}
	}
	_, err = fmt.Fprintln(cmd.OutOrStdout(), meaning)
	return err
}
