package console

import (
	"fmt"
	"html"
	"io"
	"net/http"
)

// A notice is a page for a browser that cannot see the console: it is signed out, or its user has no rights.
const (
	noticePage = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>%[2]s · Millrace</title>
<link rel="icon" href="%[1]s/icon.svg">
<link rel="stylesheet" href="%[1]s` + noticeStylePath + `">
<main><h1>%[2]s</h1><p>%[3]s</p><p><a href="%[1]s%[5]s">%[4]s</a></p></main>
`
	noticeStylePath = "/notice.css"
	noticeStyle     = `:root { color-scheme: light dark; font: 16px/1.5 system-ui, sans-serif }
main { max-width: 32rem; margin: 20vh auto 0; padding: 0 1rem; overflow-wrap: anywhere }
h1 { font-size: 1.5rem }
`
)

// notice writes one message, and a link to a path of the console.
func (s *site) notice(w http.ResponseWriter, status int, title, message, link, path string) {
	w.Header().Set("Content-Type", kinds[".html"])
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	e := html.EscapeString
	fmt.Fprintf(w, noticePage, e(s.url.String()), e(title), e(message), e(link), e(path))
}

func serveNoticeStyle(w http.ResponseWriter) {
	w.Header().Set("Content-Type", kinds[".css"])
	io.WriteString(w, noticeStyle)
}
