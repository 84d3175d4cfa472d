package vip

import "context"

// An order is a call that Keeper.Run makes for another goroutine.
type order struct {
	ctx  context.Context
	do   func() error
	done chan error
}

// call makes Run call do, and returns its result. If ctx ends before the call, do is not called.
func (k *Keeper) call(ctx context.Context, do func() error) error {
	o := order{ctx, do, make(chan error, 1)}
	select {
	case k.orders <- o:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-o.done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (o order) run() {
	err := o.ctx.Err()
	if err == nil {
		err = o.do()
	}
	o.done <- err
}
