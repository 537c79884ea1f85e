// ESLint rules for .ci/lint-js, which runs ESLint in the repository root and passes each file's environment.
import js from "@eslint/js";
import globals from "globals";

/** @type {Record<string, import("eslint").Linter.Globals>} */
const environments = {
  browser: globals.browser,
  worker: globals.serviceworker,
  node: globals.nodeBuiltin,
  test: { ...globals.browser, ...globals.node },
};

const environment = environments[process.env.LINT_JS_ENVIRONMENT ?? ""];
if (!environment) {
  throw new Error("LINT_JS_ENVIRONMENT is not set to a known environment: run .ci/lint-js");
}

/** @type {import("eslint").Linter.Config[]} */
export default [
  js.configs.recommended,
  {
    languageOptions: { ecmaVersion: 2023, globals: environment },
    linterOptions: { reportUnusedDisableDirectives: "error" },
    rules: {
      "eqeqeq": ["error", "always", { null: "ignore" }],
      "max-len": ["error", { code: 140 }],
      "no-eval": "error",
      "no-implied-eval": "error",
      "no-new-func": "error",
      "no-var": "error",
      "prefer-const": "error",
    },
  },
  // Users' browsers set the language level above. These files run only in Node.js.
  { files: [".ci/**/*.{js,mjs}", "**/*.cjs"], languageOptions: { ecmaVersion: "latest" } },
  { files: ["**/*.cjs"], languageOptions: { globals: globals.node } },
];
