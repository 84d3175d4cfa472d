package screen

import (
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	eraseLine = "\r\x1b[K"
	redraw    = 250 * time.Millisecond
)

// A Progress is a line that says what a slow command is doing. It is safe for concurrent use, and a nil Progress shows nothing.
type Progress struct {
	out   *os.File
	delay time.Duration

	mu    sync.Mutex
	stage string
	began time.Time     // of the stage
	spent time.Duration // in earlier stages
	drawn string
	timer *time.Timer
}

// NewProgress returns a line on the terminal out, which appears when the stages together have taken delay.
func NewProgress(out *os.File, delay time.Duration) *Progress {
	return &Progress{out: out, delay: delay}
}

// Show begins a stage. Call Erase before anything else writes to the terminal.
func (p *Progress) Show(stage string) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stage != "" {
		p.spent += time.Since(p.began)
	}
	p.stage = stage
	p.began = time.Now()
	p.draw()
}

// Erase ends the stage. The time until the next one, such as that of a question, does not count.
func (p *Progress) Erase() { p.Show("") }

func (p *Progress) draw() {
	line := ""
	if spent := p.spent + time.Since(p.began); p.stage != "" && spent >= p.delay && inForeground(p.out) {
		// A line that wraps could not be erased.
		width, _ := size(p.out)
		line = fmt.Sprintf("%.*s", width-1, fmt.Sprintf("[%ds] %s", int(spent.Seconds()), p.stage))
	}
	if line != p.drawn {
		fmt.Fprint(p.out, eraseLine+line)
		p.drawn = line
	}
	if p.timer != nil {
		p.timer.Stop()
	}
	if p.stage != "" {
		p.timer = time.AfterFunc(redraw, func() {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.draw()
		})
	}
}

// inForeground is false for a shell's background job, whose line would overwrite the prompt.
func inForeground(terminal *os.File) bool {
	group, err := unix.IoctlGetInt(int(terminal.Fd()), unix.TIOCGPGRP)
	return err != nil || group == unix.Getpgrp()
}
