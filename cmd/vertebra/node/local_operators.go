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

// onlyLocalOperators serves only root, the node's own user and the members of the node's own group. Metrics and health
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
		text := fmt.Sprintf("%v: use %s, or install operators-ca.pem and present an operator's certificate",
			peer.verdict, systemAccounts().operatorsOf(os.Geteuid(), os.Getegid()))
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
	accounts := systemAccounts()
	if !accounts.isOperator(uid, accounts.operatorsOf(os.Geteuid(), os.Getegid())) {
		return fmt.Errorf("the user with ID %d is not an operator", uid)
	}
	return nil
}

// accounts looks up the machine's users and groups. Tests replace its functions.
type accounts struct {
	user     func(uid string) (*user.User, error)
	group    func(gid string) (*user.Group, error)
	groupsOf func(*user.User) (gids []string, err error)
}

func systemAccounts() accounts {
	return accounts{user: user.LookupId, group: user.LookupGroupId, groupsOf: (*user.User).GroupIds}
}

// localOperators says which users besides root may operate a node.
type localOperators struct {
	uid int
	// group is nil unless the node has a group of its own.
	group *user.Group
}

// String describes the operators for a user who is not one.
func (o localOperators) String() string {
	if o.group == nil {
		return "root or the node's user (the node's group does not count, because it is not named after that user)"
	}
	return "root, the node's user or a member of its group " + o.group.Name
}

// operatorsOf returns the operators of a node that runs with the given user and group. The group counts only if it has
// the user's name. Any other, such as nogroup or users, has members whom no administrator has chosen for this node.
func (a accounts) operatorsOf(uid, gid int) localOperators {
	account, err := a.user(strconv.Itoa(uid))
	if err != nil {
		return localOperators{uid: uid}
	}
	group, err := a.group(strconv.Itoa(gid))
	if err != nil {
		return localOperators{uid: uid}
	}
	if group.Name != account.Username {
		return localOperators{uid: uid}
	}
	return localOperators{uid: uid, group: group}
}

// isOperator reports whether a user is root or one of the operators.
func (a accounts) isOperator(uid int, operators localOperators) bool {
	if uid == 0 || uid == operators.uid {
		return true
	}
	if operators.group == nil {
		return false
	}
	account, err := a.user(strconv.Itoa(uid))
	if err != nil {
		return false // a user without an account has no groups
	}
	// Some systems give unrelated accounts the primary group of root or of nobody, whose names match their users'.
	isShared := operators.uid == 0 || operators.group.Name == "nobody"
	if isShared && account.Gid == operators.group.Gid {
		return false
	}
	groups, err := a.groupsOf(account)
	return err == nil && slices.Contains(groups, operators.group.Gid)
}
