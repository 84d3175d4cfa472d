package reconcile

import (
	"errors"
	"fmt"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/kernel"
)

func TestRefusalCodes(t *testing.T) {
	for _, tt := range []struct {
		code fault.Code
		err  error
		want fault.Code
	}{
		{fault.Kernel, errors.New("not permitted"), fault.Kernel},
		{fault.Kernel, fmt.Errorf("read: %w", kernel.ErrNoModule), fault.NoIPVS},
		{fault.Refused, errors.New("busy"), fault.Refused},
		{fault.Refused, kernel.ErrNoScheduler, fault.Refused},
		{fault.Sync, kernel.ErrNoModule, fault.Sync},
	} {
		if got := refusalOf(tt.code, "object", tt.err).Code; got != tt.want {
			t.Errorf("%s, %v: code %s, want %s", tt.code, tt.err, got, tt.want)
		}
	}
}
