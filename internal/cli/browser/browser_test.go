package browser

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestServe(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r, w := io.Pipe()
	go func() { w.CloseWithError(Serve(ctx, w, nil, "127.0.0.1:0", false)) }()
	out := bufio.NewReader(r)
	link, err := out.ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	for _, first := range []bool{true, false} {
		answer, err := http.Get(strings.TrimSpace(link))
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
		if admitted := len(answer.Cookies()) > 0; admitted != first {
			t.Errorf("first use of the link: %t, admitted: %t", first, admitted)
		}
	}
	cancel()
	if _, err := io.ReadAll(out); err != nil {
		t.Errorf("after an interrupt: %v", err)
	}
}
