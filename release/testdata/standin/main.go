// Command standin takes the place of millrace in tests: it builds in a moment, and has one dependency.
package main

import (
	"os"
	"runtime/debug"

	"github.com/AlekSi/pointer"
)

// hasManual is false in the release before.
const hasManual = true

func main() {
	switch command := *pointer.To(os.Args[1]); {
	case command == "version":
		info, _ := debug.ReadBuildInfo()
		os.Stdout.WriteString(info.Main.Version)
	case command == "completion":
		os.Stdout.WriteString("completions for " + os.Args[2] + os.Getenv("TZ"))
	case command == "__completeNoDesc" && hasManual:
		os.Stdout.WriteString("connect\nconnect-distributed\ncontainer\nkafka-topics\n:4\n")
	case command == "__completeNoDesc":
		os.Stdout.WriteString("kafka-topics\n:4\n")
	case command == "man" && hasManual:
		os.Mkdir(os.Args[2], 0o777)
		os.WriteFile(os.Args[2]+"/millrace.1", []byte(".TH MILLRACE 1\n"), 0o666)
	default:
		os.Stderr.WriteString(`millrace has no command "` + command + `"`)
		os.Exit(2)
	}
}
