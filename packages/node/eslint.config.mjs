import eslint from '@eslint/js'
import { defineConfig } from 'eslint/config'
import tseslint from 'typescript-eslint'

const names = [...Object.getOwnPropertyNames(globalThis), 'require', 'module', '__dirname']
const globals = Object.fromEntries(names.map((name) => [name, 'readonly']))

// scripts/lint.sh applies this to the whole repository.
export default defineConfig(
  { ignores: ['dist'] },
  eslint.configs.recommended,
  { files: ['**/*.{ts,mts,cts}'], extends: [tseslint.configs.strictTypeChecked], languageOptions: { parserOptions: { projectService: true } } },
  { files: ['**/*.{js,mjs,cjs}'], languageOptions: { globals } },
)
