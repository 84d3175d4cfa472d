package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"time"

	"github.com/spf13/cobra"
	"github.com/vishvananda/netlink"
	"golang.org/x/net/netutil"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/web"
)

// maxBrowserConns is the number of connections that ui accepts at once.
const maxBrowserConns = 64

func uiCommand(o *options) *cobra.Command {
	var listen string
	var noBrowser bool
	cmd := &cobra.Command{
		Use:   "ui",
		Short: "Show the cluster in a browser",
		Long: `Show the cluster in a browser: the active director, faults, services with their traffic,
real servers, changes and events, as they happen. The page can drain directors and real
servers, make a director active, and undo or confirm changes.

The command serves the page on this machine until you interrupt it, and passes requests on
to the agent. The link that it prints works once, in one browser.`,
		Example: `  ipvs-ha ui
  ipvs-ha ui --listen 127.0.0.1:8080 --no-browser`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			address, err := netip.ParseAddrPort(listen)
			if err != nil || !address.Addr().IsLoopback() {
				return usagef("--listen %q: must be a loopback address and a port, such as 127.0.0.1:8080", listen)
			}
			client, ctx, cancel, err := o.client(cmd)
			if err != nil {
				return err
			}
			defer cancel()
			if _, err := client.Status(ctx); err != nil {
				return err
			}
			return serveUI(cmd, client, listen, !noBrowser)
		},
	}
	cmd.Flags().StringVar(&listen, "listen", "127.0.0.1:0", "loopback `address` and port; port 0 picks a free one")
	cmd.Flags().BoolVar(&noBrowser, "no-browser", false, "only print the link")
	return cmd
}

// serveUI serves the page at address until the command is interrupted.
func serveUI(cmd *cobra.Command, client *api.Client, address string, browser bool) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	page := web.NewLocal(client, nil)
	server := &http.Server{Handler: page, ReadHeaderTimeout: 5 * time.Second, IdleTimeout: time.Minute, MaxHeaderBytes: 16 << 10}
	defer context.AfterFunc(cmd.Context(), func() { server.Close() })()
	link := page.URL(listener.Addr())
	fmt.Fprintf(cmd.OutOrStdout(), "%s\nThe link works once. To stop, press Ctrl-C.\n", link)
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
