// Package browser serves the web page on this machine, and opens it in the user's browser.
package browser

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/net/netutil"

	"github.com/ipvs-ha/ipvs-ha/internal/api/web"
)

// maxBrowserConns is the number of connections that ui accepts at once.
const maxBrowserConns = 64

// Serve serves the page at address until ctx ends. It prints the link to out.
func Serve(ctx context.Context, out io.Writer, client http.RoundTripper, address string, browser bool) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	page := web.NewLocal(client, nil)
	server := &http.Server{Handler: page, ReadHeaderTimeout: 5 * time.Second, IdleTimeout: time.Minute, MaxHeaderBytes: 16 << 10}
	defer context.AfterFunc(ctx, func() { server.Close() })()
	link := page.URL(listener.Addr())
	fmt.Fprintf(out, "%s\nThe link works once. To stop, press Ctrl-C.\n", link)
	if browser {
		openBrowser(link)
	}
	if err := server.Serve(netutil.LimitListener(ownPrograms{listener}, maxBrowserConns)); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// ownPrograms is a loopback listener that refuses other users of this machine. They can see the link in the
// process list while the browser starts. It does not refuse them if the kernel cannot identify the user.
type ownPrograms struct{ net.Listener }

// Accept implements net.Listener.
func (l ownPrograms) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil || os.Getuid() == 0 { // root's link is opened in another user's browser
			return conn, err
		}
		peer, err := netlink.SocketGet(conn.RemoteAddr(), conn.LocalAddr())
		if err != nil || int(peer.UID) == os.Getuid() {
			return conn, nil
		}
		conn.Close()
	}
}

// openBrowser opens link in the user's browser, if there is a desktop. Browsers refuse to run as root.
func openBrowser(link string) {
	if os.Getuid() == 0 || cmp.Or(os.Getenv("WAYLAND_DISPLAY"), os.Getenv("DISPLAY")) == "" {
		return
	}
	opener := exec.Command("xdg-open", link)
	if opener.Start() == nil {
		go func() { _ = opener.Wait() }() // the link is on the terminal too
	}
}
