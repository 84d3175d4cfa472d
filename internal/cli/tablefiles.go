package cli

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/nodefiles"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// timeoutPerMiB is added to the default timeout for each full MiB of a table file.
const timeoutPerMiB = 5 * time.Second

// fileList is the value of -f, which may be repeated.
type fileList []string

func (l *fileList) String() string { return strings.Join(*l, ", ") }
func (l *fileList) Type() string   { return "string" }

func (l *fileList) Set(file string) error {
	if file == "" {
		return errors.New("must be a file, or - for standard input")
	}
	if slices.Contains(*l, file) {
		return errors.New("is given twice")
	}
	*l = append(*l, file)
	return nil
}

// fileFlag adds -f to a command that takes no positional arguments.
func fileFlag(cmd *cobra.Command, files *fileList) {
	cmd.Flags().VarP(files, "file", "f", "table `file` in YAML or JSON; - reads standard input; several -f are merged")
	cmd.Args = func(_ *cobra.Command, args []string) error {
		if len(args) > 0 {
			return fmt.Errorf("unexpected argument %q; did you mean -f %s?", args[0], args[0])
		}
		return nil
	}
}

// readTable reads and merges table files, and raises the default timeout if they are large.
func (o *options) readTable(cmd *cobra.Command, files fileList) (ipvs.Document, error) {
	parts, size, err := readFiles(cmd, files)
	if err != nil {
		return ipvs.Document{}, err
	}
	if !cmd.Flags().Changed("timeout") {
		o.timeout += time.Duration(size>>20) * timeoutPerMiB
	}
	// Until here, a person or the program before a pipe may have needed the terminal.
	o.progress.Show(fmt.Sprintf("reading the table (%.1f MiB)", float64(size)/(1<<20)))
	defer o.progress.Erase()
	return unlessInterrupted(cmd.Context(), func() (ipvs.Document, error) { return configs.ParseTables(parts...) })
}

// readFiles returns the files of -f, and their size together.
func readFiles(cmd *cobra.Command, files fileList) (parts []configs.TableFile, size int, err error) {
	if len(files) == 0 {
		return nil, 0, usagef("%s: -f FILE is required", cmd.Name())
	}
	for _, file := range files {
		data, name, err := readFile(cmd, file)
		if err != nil {
			return nil, 0, err
		}
		if size += len(data); size > ipvs.MaxDocument {
			return nil, 0, fmt.Errorf("read %s: the files together are larger than the limit of %d MiB", name, ipvs.MaxDocument>>20)
		}
		parts = append(parts, configs.TableFile{Name: name, Data: data})
	}
	return parts, size, nil
}

func readFile(cmd *cobra.Command, file string) (data []byte, name string, err error) {
	if name = file; file == "-" {
		name = "standard input"
	}
	data, err = readInput(cmd, file, ipvs.MaxDocument+1)
	if e, ok := errors.AsType[*os.PathError](err); ok && e.Op == "open" {
		return nil, "", err
	}
	if fsm.IsBackup(data) {
		return nil, "", fmt.Errorf("%s is a backup, not a table; to restore it, run: ipvs-ha restore %s%s", name, nodefiles.Quote(file), clusterFlags(cmd))
	}
	if err == nil && len(data) > ipvs.MaxDocument {
		err = fmt.Errorf("larger than the limit of %d MiB", ipvs.MaxDocument>>20)
	}
	if err != nil {
		return nil, "", fmt.Errorf("read %s: %w", name, err)
	}
	return data, name, nil
}
