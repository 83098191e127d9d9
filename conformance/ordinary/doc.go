// Package ordinary runs common pipelines with the settings that their users write, and compares what arrives by value.
//
// Each setup is harmless, so none may be refused, fail a task, or need a further setting. A new refusal or stop in a connector must pass
// this suite. The setups share one node and one PostgreSQL, and run at the same time. Beyond a usual configuration they only shorten the
// intervals at which sources poll.
package ordinary
