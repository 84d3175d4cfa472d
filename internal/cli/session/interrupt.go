package session

import (
	"context"
	"errors"
	"io"
	"os"

	"github.com/spf13/cobra"
)

// ErrInterrupted is the result of UnlessInterrupted after a signal.
var ErrInterrupted = errors.New("interrupted while reading the input; nothing was changed")

// UnlessInterrupted returns the result of read, or ErrInterrupted as soon as ctx ends. main turns SIGINT and SIGTERM into
// the end of ctx, which neither a blocked pipe nor a parser notices. read then goes on until the process exits.
func UnlessInterrupted[T any](ctx context.Context, read func() (T, error)) (none T, _ error) {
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
		return none, ErrInterrupted
	}
}

// ReadInput returns at most limit bytes of a file, or of standard input if file is -.
func ReadInput(cmd *cobra.Command, file string, limit int64) ([]byte, error) {
	return UnlessInterrupted(cmd.Context(), func() ([]byte, error) {
		if file != "-" {
			return ReadAtMost(file, limit) // a named pipe blocks here
		}
		return io.ReadAll(io.LimitReader(cmd.InOrStdin(), limit))
	})
}

// ReadAtMost returns at most limit bytes of a file.
func ReadAtMost(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, limit))
}

// OnlyReads makes a signal end a command that reads files and changes nothing.
func OnlyReads(cmd *cobra.Command) *cobra.Command {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		_, err := UnlessInterrupted(cmd.Context(), func() (any, error) { return nil, run(cmd, args) })
		return err
	}
	return cmd
}
