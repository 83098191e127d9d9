# One node on each client that has a millrace_id (docs/operate/process-managers.md has the settings of these clients):
#   nomad job run -var cluster_id=ID -var tarball=URL -var version=0.10.0 -var 'controllers=["kafka-1","kafka-2","kafka-3"]' millrace.hcl

variable "cluster_id" { type = string }        # from `millrace storage random-uuid`
variable "tarball" { type = string }           # its URL, best with ?checksum=sha256:…
variable "version" { type = string }           # as in the name of the tarball
variable "controllers" { type = list(string) } # the clients that vote; the others are brokers alone

variables {
  nodes    = 3  # as many as there are clients with a millrace_id
  settings = "" # further lines of server.properties
}

job "millrace" {
  group "node" {
    count = var.nodes

    # The id belongs to the machine, as the directory does. The static ports keep a second node off it.
    constraint {
      attribute = "${meta.millrace_id}"
      operator  = "is_set"
    }

    network {
      port "kafka" { static = 9092 }
      port "controller" { static = 9093 }
      port "http" { static = 9644 }
    }

    service {
      name     = "millrace"
      provider = "nomad"
      port     = "kafka"

      check {
        type     = "http"
        port     = "http"
        path     = "/insync"
        interval = "2s"
        timeout  = "2s"
      }
    }

    update {
      max_parallel      = 1
      min_healthy_time  = "3s"
      healthy_deadline  = "1h"
      progress_deadline = "2h"
    }

    migrate {
      max_parallel     = 1
      healthy_deadline = "1h"
    }

    restart {
      mode     = "delay"
      delay    = "1s"
      attempts = 10
      interval = "30s"
    }

    task "millrace" {
      driver       = "raw_exec"
      user         = "millrace"
      kill_signal  = "SIGTERM"
      kill_timeout = "90s"

      artifact {
        source = var.tarball
      }

      config {
        command = "local/millrace-${var.version}/bin/millrace"
        args    = ["server", "local/server.properties", "--cluster-id=${var.cluster_id}"]
      }

      template {
        destination = "local/server.properties"
        change_mode = "noop"
        data        = <<-EOF
          {{ $host := env "node.unique.name" -}}
          {{ $votes := "${join(",", var.controllers)}" | split "," | contains $host -}}
          node.id={{ env "meta.millrace_id" }}
          process.roles=broker{{ if $votes }},controller{{ end }}
          listeners=PLAINTEXT://:9092{{ if $votes }},CONTROLLER://:9093{{ end }}
          advertised.listeners=PLAINTEXT://{{ $host }}:9092{{ if $votes }},CONTROLLER://{{ $host }}:9093{{ end }}
          controller.listener.names=CONTROLLER
          controller.quorum.bootstrap.servers=${join(":9093,", var.controllers)}:9093
          controller.quorum.auto.join.enable={{ $votes }}
          log.dirs=/var/lib/millrace
          http.listeners=http://:9644
          default.replication.factor=3
          min.insync.replicas=2
          ${var.settings}
        EOF
      }

      resources {
        cpu    = 2000
        memory = 4096
      }
    }
  }
}
