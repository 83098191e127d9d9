package clients

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

var (
	codeBlock    = regexp.MustCompile("(?ms)^```\\w+\n(.*?)^```$")
	secureMarker = regexp.MustCompile(`(#|//) secure settings go here`)
)

// dotnetProject builds the example without a package source.
const dotnetProject = `<Project Sdk="Microsoft.NET.Sdk">
  <PropertyGroup>
    <OutputType>Exe</OutputType>
    <TargetFramework>net$(BundledNETCoreAppTargetFrameworkVersion)</TargetFramework>
    <ImplicitUsings>enable</ImplicitUsings>
    <RestoreSources>.</RestoreSources>
    <NuGetAudit>false</NuGetAudit>
    <UseAppHost>false</UseAppHost>
  </PropertyGroup>
  <ItemGroup><Reference Include="$(CONFLUENT_KAFKA_DLL)" /></ItemGroup>
</Project>`

// pageBlocks returns the code blocks of docs/start/clients.md that name a language, by the title of their section.
func pageBlocks(t *testing.T) map[string][]string {
	page, err := os.ReadFile("../../docs/start/clients.md")
	if err != nil {
		t.Fatal(err)
	}
	blocks := make(map[string][]string)
	for _, section := range strings.Split(string(page), "\n## ") {
		title, _, _ := strings.Cut(section, "\n")
		for _, m := range codeBlock.FindAllStringSubmatch(section, -1) {
			blocks[title] = append(blocks[title], m[1])
		}
	}
	return blocks
}

// TestThePageOnClients runs the examples of docs/start/clients.md against `millrace up`, and with their secure settings against
// `millrace up --secure`. It changes only the node's port and the name of the topic.
func TestThePageOnClients(t *testing.T) {
	installed := func(d *driver) string {
		_, dir, err := d.place()
		if err != nil {
			t.Fatal(err)
		}
		return dir
	}
	module, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	examples := map[string]struct{ file, command string }{
		"kcat":    {"example.sh", ". ./example.sh"},
		"Python":  {"example.py", filepath.Join(installed(pythonDriver("confluent")), "bin", "python") + " example.py"},
		"Java":    {"Example.java", "java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp '" + oracle.ClassPath(t, "broker") + "' Example.java"},
		"Go":      {"main.go", `go build -C ` + module + ` -o "$PWD/example" "$PWD"/*.go && ./example`},
		"Node.js": {"example.js", "NODE_PATH=" + filepath.Join(installed(nodeDriver("kafkajs")), "node_modules") + " node example.js"},
		".NET":    {"Program.cs", "DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_NOLOGO=1 dotnet run --disable-build-servers"},
	}
	blocks := pageBlocks(t)
	setup := blocks["A secure node"][0]
	delete(blocks, "A secure node")
	if len(blocks) != len(examples) {
		t.Fatalf("the page has examples for %d clients, the test knows %d", len(blocks), len(examples))
	}
	for mode, secure := range map[string]bool{"plain": false, "secure": true} {
		t.Run(mode, func(t *testing.T) {
			data, addr := t.TempDir(), process.FreeAddr(t)
			up := []string{"up", "--data-dir", data, "--listen", addr, "--http", "off", "--registry", "off", "--rest-proxy", "off", "--connect", "off", "--console", "off"}
			reach := []string{"-b", addr}
			if secure {
				up, reach = append(up, "--secure"), append(reach, "--command-config", filepath.Join(data, "client.properties"))
			}
			process.Start(t, "millrace", exec.Command(node.Binary(t), up...)).AwaitOutput(t, node.Ready, time.Minute)
			for client, e := range examples {
				t.Run(client, func(t *testing.T) {
					if len(blocks[client]) != 2 {
						t.Fatalf("the section has %d code blocks; it needs the example and its secure settings", len(blocks[client]))
					}
					if client == ".NET" {
						testrun.NeedsVariable(t, "CONFLUENT_KAFKA_DLL")
					}
					if err := must(node.Run(t, "", append([]string{"topic", "create", client}, reach...)...)); err != nil {
						t.Fatal(err)
					}
					program, settings := blocks[client][0], blocks[client][1]
					files, script := map[string]string{e.file: program}, e.command
					if client == ".NET" {
						files["example.csproj"] = dotnetProject
					}
					if secure {
						script = setup + script
						switch client {
						case "kcat":
							files[e.file] = settings
						case "Go":
							files["secure.go"] = settings
						default:
							files[e.file] = secureMarker.ReplaceAllLiteralString(program, settings)
						}
					}
					dir, here := t.TempDir(), strings.NewReplacer("127.0.0.1:9092", addr, "hellos", client, "~/.local/share/millrace", data)
					for name, text := range files {
						if err := os.WriteFile(filepath.Join(dir, name), []byte(here.Replace(text)), 0o644); err != nil {
							t.Fatal(err)
						}
					}
					out, errOut, err := process.Run(3*time.Minute, "sh", "-ec", "cd "+dir+"\n"+here.Replace(script))
					if err != nil || out != "hello\n" {
						t.Errorf("printed %q: %v\n%s", out, err, errOut)
					}
				})
			}
		})
	}
}
