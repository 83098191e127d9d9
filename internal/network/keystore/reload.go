package keystore

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"slices"
	"sync"
	"weak"

	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// Kind says whether a file is used as a keystore or as a truststore. One file may be used as both.
type Kind string

// The kinds, named by the prefix of their settings.
const (
	Keys    Kind = "ssl.keystore"
	Trusted Kind = "ssl.truststore"
)

// Store is a keystore or a truststore that is reloaded when its files change. [InUse] reports its certificates.
type Store[T any] struct {
	files *smallfile.Watched[T]
	log   *slog.Logger
	user  *user // keeps the entry alive, since the variable users has only a weak pointer to it
}

// user is the part of a Store that InUse needs: a function that returns its current certificates.
type user struct{ certificates func() []*x509.Certificate }

type storeFile struct {
	kind Kind
	path string
}

// users has the stores of this process. Stores are never closed, so the garbage collector removes them.
var users = struct {
	sync.Mutex
	of map[storeFile][]weak.Pointer[user]
}{of: map[storeFile][]weak.Pointer[user]{}}

// Watch makes a store of watched files. path is the one that has the certificates, and log may be nil.
func Watch[T any](kind Kind, path string, files *smallfile.Watched[T], certificates func(T) []*x509.Certificate, log *slog.Logger) *Store[T] {
	s := &Store[T]{files: files, log: log}
	if path == "" {
		return s
	}
	s.user = &user{func() []*x509.Certificate { return certificates(files.Current(log)) }}
	users.Lock()
	defer users.Unlock()
	for file, all := range users.of {
		users.of[file] = slices.DeleteFunc(all, func(u weak.Pointer[user]) bool { return u.Value() == nil })
		if len(users.of[file]) == 0 {
			delete(users.of, file)
		}
	}
	file := storeFile{kind, path}
	users.of[file] = append(users.of[file], weak.Make(s.user))
	return s
}

// Current returns what applies to a connection that begins now.
func (s *Store[T]) Current() T { return s.files.Current(s.log) }

// InUse returns the certificates that this process has loaded from a file. They differ from the file's current content while that content
// cannot be used. If several stores have loaded the file, it returns those of the oldest store, which has the oldest certificates. It
// returns nil if no store has loaded the file.
func InUse(kind Kind, path string) []*x509.Certificate {
	users.Lock()
	all := slices.Clone(users.of[storeFile{kind, path}])
	users.Unlock()
	for _, pointer := range all {
		if u := pointer.Value(); u != nil {
			return u.certificates()
		}
	}
	return nil
}

// WatchKeys makes a store of the keys that read returns. A certificate that fails a check which the former one passes is not adopted.
// The first path is the file of the certificate.
func WatchKeys(read func() ([]tls.Certificate, error), use Use, log *slog.Logger, paths ...string) (*Store[[]tls.Certificate], error) {
	files, err := smallfile.Watch(func(former []tls.Certificate) ([]tls.Certificate, error) {
		keys, err := read()
		if err != nil {
			return nil, err
		}
		return keys, Identity{keys: keys}.MayReplace(Identity{keys: former}, use)
	}, paths...)
	if err != nil {
		return nil, err
	}
	return Watch(Keys, paths[0], files, func(keys []tls.Certificate) []*x509.Certificate { return Identity{keys: keys}.Chain() }, log), nil
}

func (r Reader) watchKeys(use Use) (*Store[[]tls.Certificate], error) {
	return WatchKeys(r.keys, use, r.Log, r.word("ssl.keystore.location"))
}

func (r Reader) watchTrust() (*Store[trust], error) {
	path := r.word("ssl.truststore.location")
	files, err := smallfile.Watch(func(trust) (trust, error) { return r.trust() }, path)
	if err != nil {
		return nil, err
	}
	return Watch(Trusted, path, files, func(t trust) []*x509.Certificate { return t.roots }, r.Log), nil
}
