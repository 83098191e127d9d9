name: nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    uses: ./.github/workflows/steps.yml
    with:
      steps: '["test", "invariants", "conformance", "race", "fuzz", "sim", "upgrade", "compatibility"]'
      long: true
  govulncheck:
    uses: ./.github/workflows/steps.yml
    with:
      steps: '["vuln"]'
