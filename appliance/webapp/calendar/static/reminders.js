// Adds and removes reminder rows in place. Without this file, the same buttons submit the form and the server does it.

/** @param {HTMLElement} list */
function setUp(list) {
  const addButton = /** @type {HTMLButtonElement} */ (list.querySelector("[value=add-reminder]"));
  const template = /** @type {HTMLTemplateElement} */ (list.querySelector("template"));

  function add() {
    const row = document.importNode(template.content, true);
    const select = /** @type {HTMLSelectElement} */ (row.querySelector("select"));
    const used = [...list.querySelectorAll("select")].map((other) => other.value);
    const suggested = (list.dataset.suggested ?? "").split(" ");
    select.value = suggested.find((key) => !used.includes(key)) ?? suggested[0];
    addButton.before(row);
    select.focus();
  }

  list.addEventListener("click", (event) => {
    const button = /** @type {Element} */ (event.target).closest("button");
    if (!button) return;
    event.preventDefault();
    if (button === addButton) {
      add();
    } else {
      button.closest(".reminder")?.remove();
      addButton.focus();
    }
    list.dispatchEvent(new Event("input", { bubbles: true })); // the form now has unsaved changes
  });
}

const reminders = document.getElementById("reminders");
if (reminders) setUp(reminders);
