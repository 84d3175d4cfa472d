package vip

import (
	"sync/atomic"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// A Prompter tells a Keeper when its neighbours may have learned another host's hardware address for the VIPs. It
// serves one Keeper; see Config. The zero value is ready. Its methods are safe for concurrent use, and do not block.
type Prompter struct {
	again, answerAll atomic.Bool
	wake             atomic.Pointer[notify.Ping] // nil: there is no Keeper yet
}

// Announce makes an owner announce all its VIPs again.
func (p *Prompter) Announce() {
	p.again.Store(true)
	if wake := p.wake.Load(); wake != nil {
		wake.Send()
	}
}

// AnswerAll sets whether an owner answers every announcement of its VIPs by another host, and not only the first of a
// series. That host must be deaf, or the two answer each other without end.
func (p *Prompter) AnswerAll(on bool) { p.answerAll.Store(on) }
