package session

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

// TimeoutPerMiB is added to the default timeout for each full MiB of a table file.
const TimeoutPerMiB = 5 * time.Second

// FileList is the value of -f, which may be repeated.
type FileList []string

func (l *FileList) String() string { return strings.Join(*l, ", ") }
func (l *FileList) Type() string   { return "string" }

func (l *FileList) Set(file string) error {
	if file == "" {
		return errors.New("must be a file, or - for standard input")
	}
	if slices.Contains(*l, file) {
		return errors.New("is given twice")
	}
	*l = append(*l, file)
	return nil
}

// FileFlag adds -f to a command that takes no positional arguments.
func FileFlag(cmd *cobra.Command, files *FileList) {
	cmd.Flags().VarP(files, "file", "f", "table `file` in YAML or JSON; - reads standard input; several -f are merged")
	cmd.Args = func(_ *cobra.Command, args []string) error {
		if len(args) > 0 {
			return fmt.Errorf("unexpected argument %q; did you mean -f %s?", args[0], args[0])
		}
		return nil
	}
}

// ReadTable reads and merges table files, and raises the default timeout if they are large.
func (o *Options) ReadTable(cmd *cobra.Command, files FileList) (ipvs.Document, error) {
	parts, size, err := ReadFiles(cmd, files)
	if err != nil {
		return ipvs.Document{}, err
	}
	if !cmd.Flags().Changed("timeout") {
		o.Timeout += time.Duration(size>>20) * TimeoutPerMiB
	}
	// Until here, a person or the program before a pipe may have needed the terminal.
	o.Progress.Show(fmt.Sprintf("reading the table (%.1f MiB)", float64(size)/(1<<20)))
	defer o.Progress.Erase()
	return UnlessInterrupted(cmd.Context(), func() (ipvs.Document, error) { return configs.ParseTables(parts...) })
}

// ReadFiles returns the files of -f, and their size together.
func ReadFiles(cmd *cobra.Command, files FileList) (parts []configs.TableFile, size int, err error) {
	if len(files) == 0 {
		return nil, 0, Usagef("%s: -f FILE is required", cmd.Name())
	}
	for _, file := range files {
		data, name, err := ReadFile(cmd, file)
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

// ReadFile returns a table or rules from a file, or from standard input if file is -, and a name for messages.
// It refuses a backup.
func ReadFile(cmd *cobra.Command, file string) (data []byte, name string, err error) {
	if name = file; file == "-" {
		name = "standard input"
	}
	data, err = ReadInput(cmd, file, ipvs.MaxDocument+1)
	if e, ok := errors.AsType[*os.PathError](err); ok && e.Op == "open" {
		return nil, "", err
	}
	if fsm.IsBackup(data) {
		return nil, "", fmt.Errorf("%s is a backup, not a table; to restore it, run: ipvs-ha restore %s%s", name, nodefiles.Quote(file), ClusterFlags(cmd))
	}
	if err == nil && len(data) > ipvs.MaxDocument {
		err = fmt.Errorf("larger than the limit of %d MiB", ipvs.MaxDocument>>20)
	}
	if err != nil {
		return nil, "", fmt.Errorf("read %s: %w", name, err)
	}
	return data, name, nil
}
