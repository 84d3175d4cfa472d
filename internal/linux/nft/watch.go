package nft

import (
	"bytes"
	"errors"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Watch calls hint, in a goroutine of its own, when any program may have added or deleted a table with that name, or
// deleted one of its rules. It watches the network namespace of the calling thread until stop is called.
func Watch(name string, hint func()) (stop func(), err error) {
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, &netlink.Config{Groups: 1 << (unix.NFNLGRP_NFTABLES - 1)})
	if err != nil {
		return nil, err
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			messages, err := conn.Receive()
			if errors.Is(err, unix.ENOBUFS) { // a large transaction
				hint()
			} else if err != nil {
				return
			}
			for _, m := range messages {
				switch m.Header.Type & 0xff {
				case unix.NFT_MSG_NEWTABLE, unix.NFT_MSG_DELTABLE, unix.NFT_MSG_DELRULE:
					if bytes.Contains(m.Data, []byte(name+"\x00")) {
						hint()
					}
				}
			}
		}
	}()
	return func() { _ = conn.Close(); <-done }, nil
}
