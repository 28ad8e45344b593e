package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/user"
	"slices"
	"strconv"
	"sync"

	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/machine"
)

// localPeer is the other end of a connection to the admin port.
type localPeer struct {
	conn net.Conn
	// Asking the kernel takes time in proportion to the machine's connections, so a verdict lasts for the connection.
	once    sync.Once
	verdict error
}

type localPeerKey struct{}

// withLocalPeer is the ConnContext of a server that uses [onlyLocalOperators].
func withLocalPeer(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, localPeerKey{}, &localPeer{conn: conn})
}

// onlyLocalOperators serves only root, the node's own user and the members of the node's group. Metrics and health
// checks hold no patient data, and stay open to the other users.
func onlyLocalOperators(next http.Handler, log *slog.Logger) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/metrics", "/livez", "/readyz":
			next.ServeHTTP(w, r)
			return
		}
		peer := r.Context().Value(localPeerKey{}).(*localPeer)
		peer.once.Do(func() {
			if peer.verdict = checkLocalOperator(peer.conn); peer.verdict != nil {
				log.Warn("rejected a local client of the admin port", "error", peer.verdict)
			}
		})
		if peer.verdict == nil {
			next.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Connection", "close") // the next attempt gets a new verdict
		text := fmt.Sprintf("%v: use root, the node's user or a member of its group %s, "+
			"or install operators-ca.pem and present an operator's certificate", peer.verdict, groupName(os.Getegid()))
		writeCallError(w, &adminapi.CallError{Status: http.StatusForbidden, Code: adminapi.CodeForbidden, Text: text})
	})
}

// checkLocalOperator returns an error unless an operator owns the other end of a loopback connection.
func checkLocalOperator(conn net.Conn) error {
	local, isTCP := conn.LocalAddr().(*net.TCPAddr)
	if !isTCP {
		return errors.New("the connection does not use TCP")
	}
	uid, err := machine.SocketOwner(conn.RemoteAddr().(*net.TCPAddr).AddrPort(), local.AddrPort())
	if err != nil {
		return fmt.Errorf("cannot identify the local user: %w", err)
	}
	if !isOperator(uid, os.Geteuid(), os.Getegid()) {
		return fmt.Errorf("the user with ID %d is not an operator", uid)
	}
	return nil
}

// isOperator reports whether a user may operate a node that runs with the given user and group.
func isOperator(uid, nodeUser, nodeGroup int) bool {
	if uid == 0 || uid == nodeUser {
		return true
	}
	account, err := user.LookupId(strconv.Itoa(uid))
	if err != nil {
		return false // a user without an account has no groups
	}
	groups, err := account.GroupIds()
	return err == nil && slices.Contains(groups, strconv.Itoa(nodeGroup))
}

// groupName returns the name of a group, or its number if it has none.
func groupName(gid int) string {
	group, err := user.LookupGroupId(strconv.Itoa(gid))
	if err != nil {
		return strconv.Itoa(gid)
	}
	return group.Name
}
