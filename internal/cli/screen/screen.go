// Package screen shows a scrolling table on a whole terminal and reads single keys, or shows a line of progress.
package screen

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// A Screen is a terminal that shows a view instead of the output of earlier commands.
type Screen struct {
	in, out *os.File
	former  unix.Termios // settings of in, which Close restores
	keys    chan string  // "q", or an escape sequence such as "\x1b[A"; closed at the end of in
}

// IsTerminal reports whether the descriptor fd is a terminal.
func IsTerminal(fd uintptr) bool {
	_, err := unix.IoctlGetTermios(int(fd), getSettings)
	return err == nil
}

// Open takes over the terminal. The caller must call Close.
func Open(in, out *os.File) (*Screen, error) {
	former, err := unix.IoctlGetTermios(int(in.Fd()), getSettings)
	if err != nil {
		return nil, fmt.Errorf("read the terminal settings: %w", err)
	}
	single := *former
	single.Lflag &^= unix.ICANON | unix.ECHO // unbuffered input, no echo; Ctrl-C still works
	if err := unix.IoctlSetTermios(int(in.Fd()), setSettings, &single); err != nil {
		return nil, fmt.Errorf("change the terminal settings: %w", err)
	}
	s := &Screen{in: in, out: out, former: *former, keys: make(chan string)}
	fmt.Fprint(out, "\x1b[?1049h\x1b[?25l") // alternate screen, no cursor
	go s.read()                             // a read from a terminal cannot be cancelled
	return s, nil
}

// Close restores the terminal.
func (s *Screen) Close() {
	fmt.Fprint(s.out, "\x1b[?25h\x1b[?1049l")
	_ = unix.IoctlSetTermios(int(s.in.Fd()), setSettings, &s.former) // nobody can act on the error
}

// Keys returns the keys that the user presses. The channel is closed at the end of the input.
func (s *Screen) Keys() <-chan string { return s.keys }

// read sends the keys that the user presses.
func (s *Screen) read() {
	defer close(s.keys)
	var b [64]byte
	for {
		n, err := s.in.Read(b[:])
		for text := string(b[:n]); text != ""; {
			size := 1
			if strings.HasPrefix(text, "\x1b[") && len(text) > 2 {
				size = 3
			}
			s.keys <- text[:size]
			text = text[size:]
		}
		if err != nil {
			return
		}
	}
}

// Size returns the columns and rows of the terminal.
func (s *Screen) Size() (width, height int) { return size(s.out) }

func size(terminal *os.File) (width, height int) {
	if size, err := unix.IoctlGetWinsize(int(terminal.Fd()), unix.TIOCGWINSZ); err == nil && size.Col > 0 && size.Row > 0 {
		return int(size.Col), int(size.Row)
	}
	return 80, 24
}

// Draw shows head, and below it as many rows of table as fit, including the selected one. The first row holds
// the column names.
func (s *Screen) Draw(head, table []string, selected int) error {
	width, height := s.Size()
	lines := fit(head, table, selected, width, height)
	text := "\x1b[H\x1b[K" + strings.Join(lines, "\r\n\x1b[K") // each line is cleared before it is written
	if len(lines) < height {
		text += "\r\n\x1b[J"
	}
	_, err := s.out.WriteString(text)
	return err
}

// fit returns the lines that Draw shows on a screen of the given size.
func fit(head, table []string, selected, width, height int) []string {
	lines := append(Wrap(head, width), table[0])
	rows, room := table[1:], max(height-len(lines), 0)
	first := min(max(selected-1-room/2, 0), max(len(rows)-room, 0))
	lines = append(lines, rows[first:min(first+room, len(rows))]...)
	for i, line := range lines {
		if runes := []rune(line); len(runes) > width {
			lines[i] = string(runes[:width])
		}
	}
	return lines[:min(len(lines), height)]
}

// Wrap breaks lines that are longer than width, at spaces if possible.
func Wrap(lines []string, width int) (wrapped []string) {
	for _, line := range lines {
		for len(line) > width {
			end := strings.LastIndexByte(line[:width+1], ' ')
			if end <= 0 {
				end = width
			}
			wrapped = append(wrapped, line[:end])
			line = strings.TrimPrefix(line[end:], " ")
		}
		wrapped = append(wrapped, line)
	}
	return wrapped
}
