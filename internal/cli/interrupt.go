package cli

import (
	"context"
	"errors"
	"io"
	"os"

	"github.com/spf13/cobra"
)

var errInterrupted = errors.New("interrupted while reading the input; nothing was changed")

// unlessInterrupted returns the result of read, or errInterrupted as soon as ctx ends. main turns SIGINT and SIGTERM into
// the end of ctx, which neither a blocked pipe nor a parser notices. read then goes on until the process exits.
func unlessInterrupted[T any](ctx context.Context, read func() (T, error)) (none T, _ error) {
	var result T
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = read()
		done <- err
	}()
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return none, errInterrupted
	}
}

// readInput returns at most limit bytes of a file, or of standard input if file is -.
func readInput(cmd *cobra.Command, file string, limit int64) ([]byte, error) {
	return unlessInterrupted(cmd.Context(), func() ([]byte, error) {
		if file != "-" {
			return readAtMost(file, limit) // a named pipe blocks here
		}
		return io.ReadAll(io.LimitReader(cmd.InOrStdin(), limit))
	})
}

// readAtMost returns at most limit bytes of a file.
func readAtMost(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, limit))
}

// onlyReads makes a signal end a command that reads files and changes nothing.
func onlyReads(cmd *cobra.Command) *cobra.Command {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		_, err := unlessInterrupted(cmd.Context(), func() (any, error) { return nil, run(cmd, args) })
		return err
	}
	return cmd
}
