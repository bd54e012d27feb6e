# Comments on each pull request what it changes on the hosts. Written by `metalswarm init --ci`.
name: Preview
on:
  pull_request:
    # The label for erased disks changes the result.
    types: [opened, synchronize, reopened, labeled, unlabeled]
permissions:
  contents: read
  issues: read
  pull-requests: write
# Forgejo ignores this in a job.
concurrency:
  group: preview ${{ github.event.pull_request.number }}
  cancel-in-progress: true
jobs:
  # No `if:` here. A job that is left out counts as passed, and GitHub gives a fork no variables.
  plan:
    outputs:
      ended: ${{ steps.plan.outcome }}
    runs-on: ${{ vars.METALSWARM_PREVIEW_RUNNER || 'ubuntu-24.04' }}
    # Longer than MINUTES and the orderly end of a run.
    timeout-minutes: 40
    env:
      MINUTES: 25
      METALSWARM_STACKS: ${{ vars.METALSWARM_STACKS }}
      PULUMI_BACKEND_URL: ${{ vars.PULUMI_BACKEND_URL }}
    steps:
      # Code from a fork must not run with the secrets of the stacks.
      - if: github.event.pull_request.head.repo.full_name != github.repository
        run: |
          echo "::error::This comes from a fork. Push the branch to this repository after reading it, and open a pull request from there."
          exit 1
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # The plan is compared with the branch into which it will be merged.
          fetch-depth: 0
          persist-credentials: false
      - id: plan
        run: exec tools/ci.sh preview
        env:
          GITHUB_TOKEN: ${{ github.token }}
          PULUMI_CONFIG_PASSPHRASE: ${{ secrets.PULUMI_CONFIG_PASSPHRASE }}
          PULUMI_ACCESS_TOKEN: ${{ secrets.PULUMI_ACCESS_TOKEN }}
          AWS_ACCESS_KEY_ID: ${{ secrets.AWS_ACCESS_KEY_ID }}
          AWS_SECRET_ACCESS_KEY: ${{ secrets.AWS_SECRET_ACCESS_KEY }}
          AWS_REGION: ${{ vars.AWS_REGION }}
  # The check that a merge requires. Gitea counts the job of a stopped runner as passed.
  preview:
    needs: plan
    if: always()
    runs-on: ${{ vars.METALSWARM_PREVIEW_RUNNER || 'ubuntu-24.04' }}
    steps:
      - run: test '${{ needs.plan.outputs.ended }}' = success
