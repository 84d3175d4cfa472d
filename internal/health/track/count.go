package track

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/text/textfile"
)

// polled is a looker that keeps nothing open.
type polled func() (problem string, err error)

func (p polled) look(context.Context) (string, error) { return p() }
func (polled) close()                                 {}

// bounds describes the numbers that o accepts.
func (o Object) bounds() string {
	switch {
	case o.Min == o.Max:
		return fmt.Sprint(o.Min)
	case o.Max == math.MaxInt32:
		return fmt.Sprintf("at least %d", o.Min)
	case o.Min == math.MinInt32:
		return fmt.Sprintf("at most %d", o.Max)
	}
	return fmt.Sprintf("%d to %d", o.Min, o.Max)
}

// compare returns what is wrong with the number n, which what names.
func (o Object) compare(what string, n int64) string {
	if n >= int64(o.Min) && n <= int64(o.Max) {
		return ""
	}
	return fmt.Sprintf("%s is %d, want %s", what, n, o.bounds())
}

// counted is a looker for a number of processes.
type counted struct {
	*process
	object Object
}

func (c counted) look(context.Context) (string, error) {
	pids, err := c.all()
	if len(pids) > 0 && !slices.Contains(pids, c.pid) {
		c.pid, _ = c.oldest()
	}
	return c.object.compare("the number of processes "+c.name, int64(len(pids))), err
}

// maxNumberFile is the number of bytes that are read of a file with a number.
const maxNumberFile = 128

// readNumber compares the first word of a file. A missing or empty file has the number 0.
func (o Object) readNumber() (string, error) {
	var data []byte
	f, err := os.OpenFile(o.File, os.O_RDONLY|unix.O_NONBLOCK, 0) // opening a FIFO would wait
	if err == nil {
		defer f.Close()
		data, err = readRegular(f)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, unix.ENOTDIR) {
		return "", err
	}

	// Only the first word counts, so what follows it need not be text.
	text, notText := textfile.Decode(data)
	word := append(strings.Fields(string(text)), "0")[0]
	n, err := strconv.ParseInt(word, 0, 64)
	if err != nil && notText != nil {
		return "", fmt.Errorf("it %w", notText)
	}
	if err != nil {
		return "", errors.New("it does not begin with a whole number")
	}
	return o.compare("the number in "+o.File, n), nil
}

func readRegular(f *os.File) ([]byte, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, errors.New("it is not a regular file")
	}
	return io.ReadAll(io.LimitReader(f, maxNumberFile))
}
