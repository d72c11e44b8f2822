// pack.mjs OUTPUT NOTICES PLATFORM=PROGRAM…   Packs `klamm` and, for each platform (linux-x64, …), `@klamm/PLATFORM` with its program
// and the file NOTICES, which has the licenses of the third-party code in it. The environment may have the owner and the URL of
// scripts/release.conf.
import { execFileSync } from 'node:child_process'
import { chmodSync, cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'

const here = import.meta.dirname
const [output = '', notices = '', ...programs] = process.argv.slice(2)
const manifest = JSON.parse(readFileSync(join(here, 'package.json'), 'utf8'))
delete manifest.devDependencies
delete manifest.scripts
const { version, license } = manifest
const { OWNER_NAME, OWNER_EMAIL, REPOSITORY_URL } = process.env
// npm accepts a package from a trusted publisher only if it names that repository.
const origin = {
  ...(OWNER_NAME ? { author: { name: OWNER_NAME, email: OWNER_EMAIL } } : {}),
  ...(REPOSITORY_URL ? { homepage: REPOSITORY_URL, repository: { type: 'git', url: `git+${REPOSITORY_URL}.git`, directory: 'packages/node' } } : {}),
}
const work = mkdtempSync(join(tmpdir(), 'klamm-npm-'))

/**
 * @param {string} name
 * @param {object} manifest
 * @param {(directory: string) => void} fill
 */
function pack(name, manifest, fill) {
  const directory = join(work, name)
  mkdirSync(directory)
  writeFileSync(join(directory, 'package.json'), JSON.stringify({ ...manifest, ...origin }, null, 2))
  cpSync(join(here, '../../LICENSE'), join(directory, 'LICENSE'))
  fill(directory)
  execFileSync('npm', ['pack', '--silent', '--pack-destination', resolve(output)], { cwd: directory, stdio: 'inherit' })
}

try {
  /** @type {Record<string, string>} */
  const optionalDependencies = {}
  for (const item of programs) {
    const [platform = '', program = ''] = item.split('=')
    const [os, cpu] = platform.split('-')
    const name = `@klamm/${platform}`
    optionalDependencies[name] = version
    const description = `The klamm program for ${platform}`
    const files = ['klamm', 'THIRD-PARTY-NOTICES']
    pack(platform, { name, version, description, license, os: [os], cpu: [cpu], files, preferUnplugged: true }, (directory) => {
      cpSync(notices, join(directory, 'THIRD-PARTY-NOTICES'))
      cpSync(program, join(directory, 'klamm'))
      // npm keeps the mode of the file.
      chmodSync(join(directory, 'klamm'), 0o755)
    })
  }
  pack('klamm', { ...manifest, optionalDependencies }, (directory) => {
    cpSync(join(here, 'dist'), join(directory, 'dist'), { recursive: true })
    cpSync(join(here, 'README.md'), join(directory, 'README.md'))
  })
} finally {
  rmSync(work, { recursive: true })
}
