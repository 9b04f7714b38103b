// The page "Branding": shrinks a large logo, and shows unsaved values in the example.
const MAX_WIDTH = 384; // twice the size in page.html, for screens with a high resolution
const MAX_HEIGHT = 96;

const fields = () => document.getElementById("brand").elements;
const complain = (text) => { document.getElementById("complaint").textContent = text; };

// Returns the document of the example when it has loaded, or null after an error.
async function loadedExample() {
  const frame = document.querySelector("iframe");
  const isLoading = frame.contentDocument?.URL === "about:blank" || frame.contentDocument?.readyState === "loading";
  if (isLoading) await new Promise((resolve) => frame.addEventListener("load", resolve, { once: true }));
  return frame.contentDocument?.querySelector(".card") ? frame.contentDocument : null;
}

async function loadImage(file) {
  const reader = new FileReader();
  await new Promise((resolve) => { reader.onloadend = resolve; reader.readAsDataURL(file); });
  const image = Object.assign(new Image(), { src: reader.result, alt: "" });
  await image.decode();
  return image;
}

async function shrink(image, maxBytes, scale = Math.min(1, MAX_WIDTH / image.width, MAX_HEIGHT / image.height)) {
  const canvas = new OffscreenCanvas(Math.ceil(image.width * scale), Math.ceil(image.height * scale));
  const context = Object.assign(canvas.getContext("2d"), { imageSmoothingQuality: "high" });
  context.drawImage(image, 0, 0, canvas.width, canvas.height);
  const blob = await canvas.convertToBlob({ type: "image/webp", quality: 0.9 }); // Safari returns a PNG instead
  return blob.size <= maxBytes ? blob : shrink(image, maxBytes, scale * 0.8);
}

const chosenLogos = new WeakMap(); // by file
const savedLogos = new WeakMap(); // by example

async function prepareLogo(field) {
  const [chosen] = field.files;
  const { maxLogoBytes } = field.dataset;
  const content = chosen.size > maxLogoBytes ? await shrink(await loadImage(chosen), maxLogoBytes) : chosen;
  const image = await loadImage(content);
  if (field.files[0] !== chosen) return;
  const transfer = new DataTransfer();
  transfer.items.add(new File([content], chosen.name, { type: content.type }));
  field.files = transfer.files;
  chosenLogos.set(field.files[0], image);
}

async function showNameAndLogo() {
  const { logo, name, remove_logo: remove } = fields();
  const example = await loadedExample();
  if (!example) return;
  if (!example.querySelector("header")) example.body.prepend(example.createElement("header"));
  const header = example.querySelector("header");
  if (!savedLogos.has(example)) savedLogos.set(example, header.querySelector("img"));
  const image = chosenLogos.get(logo.files[0]) ?? (remove?.checked ? null : savedLogos.get(example));
  header.replaceChildren(image ?? "", name.value);
}

// The service adjusts the colour, so that the example matches the real pages.
async function showColor() {
  const { color, picker } = fields();
  const typed = color.value;
  if (!color.validity.valid) return;
  const digits = (typed.trim().replace("#", "") || color.placeholder.slice(1)).replace(/^(.)(.)(.)$/, "$1$1$2$2$3$3");
  picker.value = `#${digits}`;
  const response = await fetch(`/ui/branding?readable=${digits}`, { redirect: "manual" });
  const [readable, example] = [await response.text(), await loadedExample()];
  if (!response.ok || !example || typed !== color.value) return;
  example.documentElement.style.setProperty("--brand", picker.value);
  example.documentElement.style.setProperty("--accent", readable);
}

document.addEventListener("input", ({ target }) => {
  if (!target.matches("#brand *")) return;
  document.querySelector(".message")?.style.setProperty("visibility", "hidden"); // without moving the form
  const { color, picker } = fields();
  if (target === picker) color.value = picker.value;
  if (target === picker || target === color) showColor().catch(() => {}); else showNameAndLogo();
});

function useReaderTheme() {
  const checkbox = document.getElementById("dark-example");
  if (checkbox) checkbox.checked = matchMedia("(prefers-color-scheme: dark)").matches;
}

useReaderTheme();
document.addEventListener("htmx:afterSettle", () => {
  useReaderTheme();
  if (!document.querySelector("#brand .error")) return; // after an error, the form has values that were not saved
  showNameAndLogo();
  showColor().catch(() => {});
});

document.addEventListener("change", async ({ target }) => {
  if (!target.matches("#brand #logo")) return;
  const [chosen] = target.files;
  const button = target.form.querySelector("button");
  if (chosen) {
    complain("");
    button.disabled = true; // until the file is small enough
    await prepareLogo(target).catch(() => {
      if (target.files[0] !== chosen) return;
      target.value = "";
      complain(target.dataset.unreadable);
    });
    button.disabled = false;
  }
  if (target.isConnected) showNameAndLogo();
});
