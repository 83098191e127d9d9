name: ci

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  run:
    uses: ./.github/workflows/steps.yml
    with:
      steps: '["format", "lint", "test", "invariants", "conformance", "race", "fuzz", "sim", "platforms", "release", "upgrade", "compatibility"]'
