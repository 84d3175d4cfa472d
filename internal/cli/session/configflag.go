package session

import (
	"cmp"
	"errors"
	"io/fs"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/configs"
)

// DefaultConfig is the file that setup writes. Tests replace it.
var DefaultConfig = "/etc/ipvs-ha/config.yaml"

// ConfigFlag adds --config. file stays empty without the flag; see LoadConfig.
func ConfigFlag(cmd *cobra.Command, file *string) {
	cmd.Flags().StringVar(file, "config", "", "configuration `file` of the agent (default "+DefaultConfig+")")
}

// LoadConfig reads the file of --config, or the default one.
func LoadConfig(cmd *cobra.Command, file string) (configs.Config, error) {
	cfg, err := configs.Load(cmp.Or(file, DefaultConfig))
	if file == "" && errors.Is(err, fs.ErrNotExist) {
		return cfg, Usagef("%sthere is no %s; write it with ipvs-ha setup, or name another file with --config FILE", CommandPath(cmd), DefaultConfig)
	}
	return cfg, err
}
