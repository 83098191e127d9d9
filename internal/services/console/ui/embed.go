// Package ui embeds the pages of the console: HTML, CSS and ES modules, without a build step.
//
// The pages use only the API under /api/ and load nothing from other hosts. They need no inline script and no inline style.
//
// Start reading at app.js, which maps addresses to pages. page.js loads the data of a page and draws it, dom.js updates the
// document, change.js has the dialog for changes, chart.js draws graphs, and pages/ has a file for each page.
package ui

import "embed"

// Files contains index.html and all that it loads.
//
//go:embed index.html icon.svg *.css *.js pages/*.js
var Files embed.FS
