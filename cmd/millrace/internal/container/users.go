//go:build unix

package container

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/container/variables"
	"github.com/millrace-io/millrace/cmd/millrace/internal/node"
)

// usersFile, in the directory of the metadata log, lists the logins that variables have created. It tells a user that has left the
// variables from one that kafka-configs has added. A login is listed before the node starts, and until it is removed.
//
//	[{"mechanism":"SCRAM-SHA-512","user":"ada"}]
const usersFile = ".container-users.json"

type login struct {
	Mechanism string `json:"mechanism"`
	User      string `json:"user"`
}

// errRevoked asks for a second start. The node serves before it can change a password, and a client may have used the old one by then.
var errRevoked = errors.New("a password was revoked")

// scramUsers are the users of SCRAM that the variables have now, or had before.
type scramUsers struct {
	file      string
	passwords map[login]string // of the variables
	listed    []login          // in the file
}

// listUsers adds the logins of the variables to those of the file.
func listUsers(dir string, credentials []variables.Credential) (*scramUsers, error) {
	u := &scramUsers{file: filepath.Join(dir, usersFile), passwords: make(map[login]string)}
	text, err := os.ReadFile(u.file)
	if err == nil {
		err = json.Unmarshal(text, &u.listed)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot read %s: %w; without this file, a user that has left the variables stays", u.file, err)
	}
	all := slices.Clone(u.listed)
	for _, c := range credentials {
		l := login{c.Mechanism, c.User}
		u.passwords[l] = c.Password
		if !slices.Contains(all, l) {
			all = append(all, l)
		}
	}
	return u, u.list(all)
}

func (u *scramUsers) list(logins []login) error {
	if slices.Equal(logins, u.listed) {
		return nil
	}
	text, err := json.Marshal(logins)
	if err != nil {
		return err
	}
	u.listed = logins
	return writePrivate(u.file, bytes.NewReader(text))
}

// update gives the cluster the passwords of the variables, and removes the other listed logins. It may return errRevoked.
func (u *scramUsers) update(ctx context.Context, cluster node.Passwords, log command.Logger) (result error) {
	var others []string
	for _, l := range u.listed {
		before, err := cluster.ScramUsers(ctx, l.Mechanism)
		if err != nil {
			return fmt.Errorf("cannot list the users of %s: %w", l.Mechanism, err)
		}
		switch changed, err := cluster.SetPassword(ctx, l.Mechanism, l.User, u.passwords[l]); {
		case err != nil:
			return fmt.Errorf("cannot update the user %s of %s: %w", l.User, l.Mechanism, err)
		case !changed:
		case u.passwords[l] == "":
			log.Warn("removed a user that the variables no longer have", "user", l.User, "mechanism", l.Mechanism)
			result = errRevoked
		case slices.Contains(before, l.User):
			log.Warn("replaced a password by that of the variables", "user", l.User, "mechanism", l.Mechanism)
			result = errRevoked
		default:
			log.Info("created a user of the variables", "user", l.User, "mechanism", l.Mechanism)
		}
		for _, user := range before {
			if !slices.Contains(u.listed, login{l.Mechanism, user}) && !slices.Contains(others, user) {
				others = append(others, user)
			}
		}
	}
	if len(others) > 0 {
		log.Warn("no variable has these users of SCRAM, which can log in until kafka-configs removes them: " + strings.Join(others, ", "))
	}
	if err := u.list(slices.DeleteFunc(slices.Clone(u.listed), func(l login) bool { return u.passwords[l] == "" })); err != nil {
		return err
	}
	return result
}
