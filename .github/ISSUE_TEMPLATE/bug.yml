name: Bug report
description: Millrace does something wrong, or differs from Apache Kafka or from its manual
labels: [bug]
body:
  - type: markdown
    attributes:
      value: |
        Report a vulnerability in private, as SECURITY.md describes. Open faults are listed in docs/reference/known-issues.md.
        If data is lost or wrong, copy the data directories before you repair anything.
  - type: input
    id: version
    attributes:
      label: Version
      description: The output of `millrace version`. During an upgrade, name both versions.
    validations:
      required: true
  - type: textarea
    id: steps
    attributes:
      label: What you did
      description: The commands or the code, and the settings that you changed. Steps that begin with `millrace up` are the quickest to repeat.
    validations:
      required: true
  - type: textarea
    id: result
    attributes:
      label: What happened, and what you expected
      description: Include the error and the log lines around it, without passwords and records. Say what Apache Kafka does, if you know.
    validations:
      required: true
  - type: textarea
    id: setup
    attributes:
      label: Setup
      description: The number of nodes, the operating system and file system, and the client library with its version.
  - type: textarea
    id: bundle
    attributes:
      label: Bundle
      description: >
        Attach the file of `millrace doctor --bundle millrace-bundle.zip`. It has no records and no secrets, but it has the names
        of hosts, topics and groups (docs/operate/bug-reports.md).
