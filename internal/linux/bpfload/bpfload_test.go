package bpfload

import (
	"errors"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestRefusal(t *testing.T) {
	const capable, small = 1 << unix.CAP_BPF, 64 << 10
	for _, tt := range []struct {
		process
		want string
	}{
		{process{"5.10.0-32-amd64", small, capable, false}, "the limit of 64 KiB"},
		{process{"5.8.0", small, 1 << unix.CAP_SYS_ADMIN, false}, "the limit of 64 KiB"},
		{process{"5.10.0", small, 1 << unix.CAP_NET_ADMIN, false}, "needs CAP_BPF"},
		{process{"5.10.0", unix.RLIM_INFINITY, capable, false}, "seccomp"},
		{process{"5.11.0", small, capable, false}, "seccomp"},
		{process{"6.1.0", small, capable, false}, "seccomp"},
		{process{"5.10.0", small, capable, true}, "user namespace"},
	} {
		if err := tt.refusal("CAP_BPF", []uint{unix.CAP_BPF}); !errors.Is(err, unix.EPERM) || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%+v: %v", tt, err)
		}
	}
}
