// Posts a compose form and interprets the response, which may come from an office of another version.

const stallTimeoutMs = 90000; // without progress; the server may have to rewrite a draft with large attachments

/**
 * The result of a post. Its kind is one of:
 * - finished: the message was sent or discarded, or the form must be loaded again; see location
 * - saved: the text is stored, although sending or a file may have been refused
 * - away: the home office is unreachable, and another office has responded
 * - refused: nothing was stored, and repeating the request will not help
 * - signed-out, lost, aborted: nothing is known to be stored
 * @typedef {object} Outcome
 * @property {"finished" | "saved" | "away" | "refused" | "signed-out" | "lost" | "aborted"} kind
 * @property {number} status
 * @property {Document} page
 * @property {string} error the server's sentence for the user, or ""
 * @property {string} location
 */

/**
 * @param {XMLHttpRequest} request
 * @param {boolean} isAborted
 * @returns {Outcome}
 */
function interpret(request, isAborted) {
  const { status, responseURL } = request, path = responseURL && new URL(responseURL).pathname;
  const page = new DOMParser().parseFromString(request.responseText, "text/html");
  const error = page.querySelector("[role=alert]:not([hidden])")?.textContent?.trim() ?? "";
  // A redirect to the mail page has already been followed.
  const location = request.getResponseHeader("Location") ?? (path === "/webmail" ? responseURL : "");
  /** @type {Outcome["kind"]} */
  let kind = "lost";
  if (isAborted) kind = "aborted";
  else if (location) kind = "finished";
  else if (status && path !== "/webmail/write" || status === 401) kind = "signed-out";
  else if (page.getElementById("kept")) kind = "saved";
  else if (page.querySelector("form[data-away]")) kind = "away";
  else if (error && status < 500 && status !== 408) kind = "refused"; // 408: the upload stalled
  return { kind, status, page, error, location };
}

/** Reports whether the home office serves the compose page. The promise never rejects. */
export async function isHomeReachable() {
  try {
    const response = await fetch("/webmail/write", { signal: AbortSignal.timeout(stallTimeoutMs) });
    return new DOMParser().parseFromString(await response.text(), "text/html").getElementById("kept") !== null;
  } catch {
    return false;
  }
}

/**
 * Posts form data. The promise never rejects.
 * @param {FormData} data
 * @param {AbortSignal} signal
 * @param {(fraction: number) => void} onProgress
 * @returns {Promise<Outcome>}
 */
export function post(data, signal, onProgress) {
  return new Promise((resolve) => {
    const request = new XMLHttpRequest(); // fetch does not report the progress of an upload
    const watch = () => setTimeout(() => request.abort(), stallTimeoutMs);
    let watchdog = watch();
    request.upload.onprogress = ({ loaded, total }) => {
      clearTimeout(watchdog);
      watchdog = watch();
      if (total) onProgress(loaded / total);
    };
    request.onloadend = () => {
      clearTimeout(watchdog);
      resolve(interpret(request, signal.aborted));
    };
    signal.addEventListener("abort", () => request.abort());
    request.open("POST", "/webmail/write");
    request.send(data);
  });
}
