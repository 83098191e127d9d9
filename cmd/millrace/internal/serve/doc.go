// Package serve runs a schema registry, a REST proxy or a console from its file.
package serve
