package console

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"io/fs"
	"maps"
	"net/http"
	"path"
	"strings"
	"time"
)

// pages serves the static files of the web UI. Any other path is a client-side route: the browser gets index.html, whose script reads the address.
type pages struct{ files map[string]*page }

// page is a static file with its gzip form and its ETag, so that browsers load it once.
type page struct {
	body, packed []byte
	kind, tag    string
}

// kinds maps file extensions to media types. They are fixed here, because the MIME tables of some machines differ.
var kinds = map[string]string{
	".html": "text/html; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".css": "text/css; charset=utf-8",
	".svg": "image/svg+xml", ".png": "image/png", ".ico": "image/x-icon", ".json": "application/json",
	".webmanifest": "application/manifest+json", ".woff2": "font/woff2",
}

func newPages(from fs.FS) (*pages, error) {
	p := &pages{make(map[string]*page)}
	if from == nil {
		return p, nil
	}
	return p, fs.WalkDir(from, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || kinds[path.Ext(name)] == "" {
			return err
		}
		body, err := fs.ReadFile(from, name)
		if err != nil {
			return err
		}
		p.files["/"+name] = newPage(body, kinds[path.Ext(name)])
		return nil
	})
}

func newPage(body []byte, kind string) *page {
	sum := sha256.Sum256(body)
	return &page{body, pack(body, gzip.DefaultCompression), kind, hex.EncodeToString(sum[:12])}
}

// below returns the pages for a console that is served below the path root. The scripts learn that path from their own address.
func (p *pages) below(root string) *pages {
	index := p.files["/index.html"]
	if root == "" || index == nil {
		return p
	}
	moved := &pages{maps.Clone(p.files)}
	moved.files["/index.html"] = newPage(bytes.ReplaceAll(index.body, []byte(`="/`), []byte(`="`+root+"/")), index.kind)
	return moved
}

func (p *pages) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		w.Header().Set("Allow", "GET, HEAD")
		http.Error(w, "a page can only be read", http.StatusMethodNotAllowed)
		return
	}
	found := p.files[r.URL.Path]
	if found == nil {
		if ext := path.Ext(r.URL.Path); kinds[ext] != "" && ext != ".html" && !strings.Contains(r.Header.Get("Accept"), "text/html") {
			http.NotFound(w, r) // a file that a page of an older build asks for
			return
		}
		found = p.files["/index.html"]
	}
	if found == nil {
		http.Error(w, "this console has no pages; its API is under /api/", http.StatusNotFound)
		return
	}
	body, tag := found.body, found.tag
	if takesPacked(r) {
		body, tag = found.packed, found.tag+"-gzip"
		w.Header().Set("Content-Encoding", "gzip")
	}
	w.Header().Set("Vary", "Accept-Encoding")
	w.Header().Set("Content-Type", found.kind)
	w.Header().Set("ETag", `"`+tag+`"`)
	w.Header().Set("Cache-Control", "no-cache")
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(body))
}
