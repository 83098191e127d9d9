//go:build unix

package container

import (
	"bytes"
	"context"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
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
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/atomicfile"
)

// usersFile, in the directory of the metadata log, lists the SCRAM credentials that the environment variables declared at the last startup. Only
// changes to the variables are applied, so a restart never restores a credential that was revoked with kafka-configs. A credential is listed
// before it is created, and stays listed until it is removed.
//
//	[{"mechanism":"SCRAM-SHA-512","user":"ada","salt":"TEXT","hash":"BASE64"}]
const usersFile = ".container-users.json"

type login struct {
	Mechanism string `json:"mechanism"`
	User      string `json:"user"`
}

// An entry of the file has the hash of the variables' password, or none until the cluster has got that password.
type entry struct {
	login
	Salt string `json:"salt"`
	Hash []byte `json:"hash"`
}

// hash is as costly to guess from as the credential in the metadata log.
func (e *entry) hash(password string) ([]byte, error) {
	return pbkdf2.Key(sha256.New, password, []byte(e.Salt), 4096, sha256.Size)
}

// errRevoked asks for a restart of the node. The node serves before it can change a password, and a client may have used the old one by then.
var errRevoked = errors.New("a password was revoked")

// scramUsers are the users of SCRAM that the variables have now, or had before.
type scramUsers struct {
	file      string
	passwords map[login]string // of the variables
	listed    []entry
	saved     []byte // the text of the file; nil if there is none
}

// listUsers adds the credentials that the variables declare to those in usersFile. If a release that wrote no file has run on the directory, the
// variables count as unchanged.
func listUsers(dir string, credentials []variables.Credential) (u *scramUsers, err error) {
	u = &scramUsers{file: filepath.Join(dir, usersFile), passwords: make(map[login]string), listed: []entry{}}
	if u.saved, err = os.ReadFile(u.file); err == nil {
		err = json.Unmarshal(u.saved, &u.listed)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot read %s: %w; without this file, a user that has left the variables stays", u.file, err)
	}
	unchanged := u.saved == nil && !onlyFormatted(dir)
	for _, c := range credentials {
		e := entry{login: login{c.Mechanism, c.User}, Salt: rand.Text()}
		u.passwords[e.login] = c.Password
		if unchanged {
			if e.Hash, err = e.hash(c.Password); err != nil {
				return nil, err
			}
		}
		if !u.lists(e.login) {
			u.listed = append(u.listed, e)
		}
	}
	if len(credentials) == 0 { // the node may have yet to create the directory
		return u, nil
	}
	return u, u.save()
}

// onlyFormatted reports whether no node has run on a directory, so that no credential can have been revoked there.
func onlyFormatted(dir string) bool {
	const firstSnapshot = "00000000000000000000-0000000000.checkpoint"
	files, err := os.ReadDir(filepath.Join(dir, kafka.MetadataTopic+"-0"))
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	return !slices.ContainsFunc(files, func(f fs.DirEntry) bool { return f.Name() != firstSnapshot })
}

func (u *scramUsers) lists(l login) bool {
	return slices.ContainsFunc(u.listed, func(e entry) bool { return e.login == l })
}

func (u *scramUsers) save() error {
	text, err := json.Marshal(u.listed)
	if err != nil || bytes.Equal(text, u.saved) {
		return err
	}
	u.saved = text
	return atomicfile.Write(u.file, text, 0o600)
}

// update gives the cluster what has changed in the variables. It may return errRevoked.
func (u *scramUsers) update(ctx context.Context, cluster node.Passwords, log command.Logger) (result error) {
	if len(u.listed) == 0 { // a full disk must not stop a node that has no users
		if err := u.save(); err != nil {
			// Verdict: harmless.
			log.Warn("cannot write the file that tracks which SCRAM users the environment variables define. This node runs normally, "+
				"but its next start may ignore users that you add to the variables. Check that the data directory is writable and not "+
				"full", "file", u.file, "error", err)
		}
		return nil
	}
	var others []string
	for i, e := range u.listed {
		before, err := cluster.Users(ctx, e.Mechanism)
		if err != nil {
			return fmt.Errorf("cannot list the users of %s: %w", e.Mechanism, err)
		}
		switch changed, err := u.listed[i].follow(ctx, cluster, u.passwords[e.login], log); {
		case err != nil:
			return fmt.Errorf("cannot update the user %s of %s: %w", e.User, e.Mechanism, err)
		case !changed:
		case u.passwords[e.login] == "":
			// Verdict: harmless.
			log.Warn("removed a SCRAM user that is no longer in the environment variables", "user", e.User, "mechanism", e.Mechanism)
			result = errRevoked
		case slices.Contains(before, e.User):
			// Verdict: harmless.
			log.Warn("replaced a user's password with the one in the environment variables", "user", e.User, "mechanism", e.Mechanism)
			result = errRevoked
		default:
			log.Info("created a SCRAM user from the environment variables", "user", e.User, "mechanism", e.Mechanism)
		}
		for _, user := range before {
			if !u.lists(login{e.Mechanism, user}) && !slices.Contains(others, user) {
				others = append(others, user)
			}
		}
	}
	if len(others) > 0 {
		// Verdict: harmless.
		log.Warn("these SCRAM users are in no environment variable, and can authenticate until kafka-configs removes them: " + strings.Join(others, ", "))
	}
	u.listed = slices.DeleteFunc(u.listed, func(e entry) bool { return u.passwords[e.login] == "" })
	if err := u.save(); err != nil {
		return err
	}
	return result
}

// follow gives the cluster a password unless it is that of the last start, and reports whether the cluster has changed.
func (e *entry) follow(ctx context.Context, cluster node.Passwords, password string, log command.Logger) (changed bool, err error) {
	last := e.Hash
	if e.Hash, err = e.hash(password); err != nil {
		return false, err
	}
	if has, err := cluster.Has(ctx, e.Mechanism, e.User, password); has || err != nil {
		return false, err
	}
	if bytes.Equal(last, e.Hash) {
		// Verdict: harmless.
		log.Warn("a SCRAM user's password differs from the environment variables, because it was changed or deleted in the cluster, as "+
			"with kafka-configs. That change is kept, so the password in the variable does not work. To set the password from the "+
			"variable, give the variable a new value and restart",
			"user", e.User, "mechanism", e.Mechanism)
		return false, nil
	}
	return true, cluster.Set(ctx, e.Mechanism, e.User, password)
}
