// Package planted says whether this build contains the bugs that simulators plant in the product to show that they find them.
//
// Code guards each such bug with Enabled. That is a constant, so the compiler removes the bugs from a build without the tag "planted":
//
//	go test -tags planted -run Planted ./internal/rules/balance ./server/internal/replica ./server/internal/sim/...
package planted
