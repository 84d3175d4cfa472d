package cli

import (
	"cmp"
	"errors"
	"io/fs"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/configs"
)

// defaultConfig is the file that setup writes. Tests replace it.
var defaultConfig = "/etc/ipvs-ha/config.yaml"

// configFlag adds --config. file stays empty without the flag; see loadConfig.
func configFlag(cmd *cobra.Command, file *string) {
	cmd.Flags().StringVar(file, "config", "", "configuration `file` of the agent (default "+defaultConfig+")")
}

// loadConfig reads the file of --config, or the default one.
func loadConfig(cmd *cobra.Command, file string) (configs.Config, error) {
	cfg, err := configs.Load(cmp.Or(file, defaultConfig))
	if file == "" && errors.Is(err, fs.ErrNotExist) {
		return cfg, usagef("%sthere is no %s; write it with ipvs-ha setup, or name another file with --config FILE", commandPath(cmd), defaultConfig)
	}
	return cfg, err
}
