name: nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  qualification:
    uses: ./.github/workflows/jobs.yml
    with:
      tier: qualification
  soak:
    uses: ./.github/workflows/jobs.yml
    with:
      tier: soak
