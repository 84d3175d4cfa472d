package quiet

import (
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

func TestAlarm(t *testing.T) {
	a, err := NewAlarm()
	if err != nil {
		t.Fatal(err)
	}
	const d = 5 * time.Millisecond
	began := time.Now()
	a.Reset(d) // it was due at once
	if !a.Wait() || time.Since(began) < d {
		t.Errorf("the alarm was due after %v, want %v or more", time.Since(began), d)
	}
	a.Reset(time.Hour)
	go a.Stop()
	if a.Wait() {
		t.Error("the alarm was due instead of stopped")
	}
}

func TestTimer(t *testing.T) {
	timer, err := NewTimer()
	if err != nil {
		t.Fatal(err)
	}
	defer timer.Stop()
	for _, d := range []time.Duration{0, -time.Second, time.Millisecond, time.Hour} {
		select {
		case <-timer.C:
		case <-time.After(time.Minute):
			t.Fatalf("the timer did not fire before it was set to %v", d)
		}
		timer.Reset(time.Hour)
		timer.Reset(d)
	}
}

func TestSendAndReceive(t *testing.T) {
	for family, address := range map[int]unix.Sockaddr{
		unix.AF_INET: &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}, unix.AF_INET6: &unix.SockaddrInet6{Addr: [16]byte{15: 1}},
	} {
		fd, err := unix.Socket(family, unix.SOCK_DGRAM, 0) // a socket that blocks
		if err != nil {
			continue // a host without IPv6
		}
		defer unix.Close(fd)
		if unix.Bind(fd, address) != nil {
			continue
		}
		b := make([]byte, 8)
		if _, err := Receive(fd, b); err != unix.EAGAIN || !Empty(fd) {
			t.Errorf("an empty socket: error %v, Empty %v", err, Empty(fd))
		}
		address, _ = unix.Getsockname(fd)
		if err := Send(fd, []byte("lease"), address); err != nil {
			t.Fatal(err)
		}
		_, _ = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 60_000)
		if Empty(fd) {
			t.Error("a socket with a message is empty")
		}
		if n, err := Receive(fd, b); err != nil || string(b[:n]) != "lease" {
			t.Errorf("received %q, %v", b[:n], err)
		}
	}
}

func TestUntilBeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // it begins at midnight
		for _, want := range []time.Duration{time.Second, 600 * time.Millisecond, 200 * time.Millisecond, 800 * time.Millisecond} {
			if got := UntilBeat(time.Second); got != want {
				t.Errorf("at %v: %v, want %v", time.Now(), got, want)
			}
			time.Sleep(400 * time.Millisecond)
		}
	})
}
