# Updates the stacks after a merge. Looks for drift each night, and proposes repairs. Written by `metalswarm init --ci`.
name: Deploy
on:
  push:
    branches: [main]
  schedule:
    - cron: 17 3 * * *
  workflow_dispatch:
    inputs:
      erase:
        description: Hosts whose disks may be erased without an approved pull request
      older:
        description: Deploy a tag or branch that is older than the deployed commit
        type: boolean
      task:
        description: deploy; correct, which also undoes manual changes on the hosts; drift, which only names them; or nightly
        type: choice
        options: [deploy, correct, drift, nightly]
permissions:
  # To open a pull request that replaces a dead host.
  contents: write
  issues: read
  pull-requests: write
  statuses: write
# Forgejo ignores this in a job, and would end a running deploy at the next merge.
concurrency:
  # A look for drift must not replace a merge that waits.
  group: ${{ (github.event_name == 'schedule' || github.event.inputs.task == 'drift' || github.event.inputs.task == 'nightly') && 'drift' || 'deploy' }}
  cancel-in-progress: false
jobs:
  deploy:
    if: vars.METALSWARM_STACKS != ''
    outputs:
      ended: ${{ steps.deploy.outcome }}
      pages: ${{ steps.deploy.outputs.pages }}
    # Must reach the hosts and their BMCs.
    runs-on: ${{ vars.METALSWARM_RUNNER || 'self-hosted' }}
    # Longer than MINUTES and the orderly end of a run. Gitea and Forgejo end a job after 3 hours.
    timeout-minutes: 180
    env:
      MINUTES: 160
      METALSWARM_STOP_ON_FAILURE: "true"
      METALSWARM_STACKS: ${{ vars.METALSWARM_STACKS }}
      PULUMI_BACKEND_URL: ${{ vars.PULUMI_BACKEND_URL }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # A repeated job may have replaced a merge that waited, so it deploys the newest commit.
          ref: ${{ github.run_attempt > 1 && github.ref || '' }}
          # Approvals count since the commit of the last update.
          fetch-depth: 0
          clean: false
          persist-credentials: false
      - id: deploy
        run: exec tools/ci.sh ${{ inputs.task || github.event_name == 'schedule' && 'nightly' || 'deploy' }}
        env:
          GITHUB_TOKEN: ${{ github.token }}
          METALSWARM_ERASE: ${{ inputs.erase }}
          METALSWARM_OLDER: ${{ inputs.older }}
          PULUMI_CONFIG_PASSPHRASE: ${{ secrets.PULUMI_CONFIG_PASSPHRASE }}
          PULUMI_ACCESS_TOKEN: ${{ secrets.PULUMI_ACCESS_TOKEN }}
          AWS_ACCESS_KEY_ID: ${{ secrets.AWS_ACCESS_KEY_ID }}
          AWS_SECRET_ACCESS_KEY: ${{ secrets.AWS_SECRET_ACCESS_KEY }}
          AWS_REGION: ${{ vars.AWS_REGION }}
  # Attaches the pages of the nightly job, from the data folder. Other forges refuse this action.
  pages:
    needs: deploy
    if: always() && needs.deploy.outputs.pages != '' && github.server_url == 'https://github.com'
    runs-on: ${{ vars.METALSWARM_RUNNER || 'self-hosted' }}
    steps:
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: pages
          path: ${{ needs.deploy.outputs.pages }}
          include-hidden-files: true
  # Gitea counts the job of a stopped runner as passed.
  result:
    needs: deploy
    if: always() && vars.METALSWARM_STACKS != ''
    runs-on: ${{ vars.METALSWARM_RUNNER || 'self-hosted' }}
    steps:
      - run: test '${{ needs.deploy.outputs.ended }}' = success
