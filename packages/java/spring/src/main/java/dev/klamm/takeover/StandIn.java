package dev.klamm.takeover;

import java.io.IOException;
import java.io.InputStream;
import java.util.Arrays;
import org.springframework.asm.ClassReader;
import org.springframework.asm.ClassVisitor;
import org.springframework.asm.ClassWriter;
import org.springframework.asm.FieldVisitor;
import org.springframework.asm.MethodVisitor;
import org.springframework.asm.Opcodes;
import org.springframework.asm.Type;

/**
 * Writes a class with the name and the public members of one of Spring's, and none of its code. Each constructor and method calls that of
 * a base class with the same parameters, or fails by name if there is none. So one jar fits all versions, whose signatures differ.
 */
final class StandIn extends ClassVisitor {
    private static final String UNSUPPORTED = "java/lang/UnsupportedOperationException";

    private final Class<?> base;
    private String simpleName;

    private StandIn(ClassWriter writer, Class<?> base) {
        super(Opcodes.ASM9, writer);
        this.base = base;
    }

    static byte[] write(InputStream original, Class<?> base) throws IOException {
        ClassWriter writer = new ClassWriter(ClassWriter.COMPUTE_MAXS);
        new ClassReader(original).accept(new StandIn(writer, base), ClassReader.SKIP_CODE | ClassReader.SKIP_DEBUG);
        return writer.toByteArray();
    }

    @Override
    public void visit(int version, int access, String name, String signature, String superName, String[] interfaces) {
        simpleName = name.substring(name.lastIndexOf('/') + 1);
        super.visit(version, access, name, null, Type.getInternalName(base), interfaces);
    }

    @Override
    public FieldVisitor visitField(int access, String name, String descriptor, String signature, Object constant) {
        return constant == null ? null : super.visitField(access, name, descriptor, signature, constant);
    }

    @Override
    public MethodVisitor visitMethod(int access, String name, String descriptor, String signature, String[] exceptions) {
        if ((access & Opcodes.ACC_PUBLIC) == 0) {
            return null;
        }
        MethodVisitor code = super.visitMethod(access, name, descriptor, signature, exceptions);
        code.visitCode();
        String target = (access & Opcodes.ACC_STATIC) == 0 ? descriptorInBase(name, Type.getArgumentTypes(descriptor)) : null;
        if (target == null) {
            fail(code, name.equals("<init>") ? "this constructor of " + simpleName : simpleName + "." + name + "()");
        } else {
            forward(code, name, descriptor, target);
        }
        code.visitMaxs(0, 0);
        code.visitEnd();
        return null;
    }

    private String descriptorInBase(String name, Type[] parameters) {
        var descriptors = name.equals("<init>")
            ? Arrays.stream(base.getConstructors()).map(Type::getConstructorDescriptor)
            : Arrays.stream(base.getMethods()).filter(method -> method.getName().equals(name)).map(Type::getMethodDescriptor);
        return descriptors.filter(found -> Arrays.equals(Type.getArgumentTypes(found), parameters)).findFirst().orElse(null);
    }

    private void forward(MethodVisitor code, String name, String descriptor, String target) {
        code.visitVarInsn(Opcodes.ALOAD, 0);
        int slot = 1;
        for (Type parameter : Type.getArgumentTypes(descriptor)) {
            code.visitVarInsn(parameter.getOpcode(Opcodes.ILOAD), slot);
            slot += parameter.getSize();
        }
        code.visitMethodInsn(Opcodes.INVOKESPECIAL, Type.getInternalName(base), name, target, false);
        Type result = Type.getReturnType(descriptor);
        if (!target.equals(descriptor)) {
            // Setters return Spring's class, which the base class cannot name.
            code.visitTypeInsn(Opcodes.CHECKCAST, result.getInternalName());
        }
        code.visitInsn(result.getOpcode(Opcodes.IRETURN));
    }

    private static void fail(MethodVisitor code, String member) {
        code.visitTypeInsn(Opcodes.NEW, UNSUPPORTED);
        code.visitInsn(Opcodes.DUP);
        code.visitLdcInsn("klamm does not support " + member + ", as no Kafka or ZooKeeper server runs in this JVM: use an admin client, or run "
            + "this test on Apache Kafka with " + Takeover.VARIABLE + "=false or the system property " + Takeover.PROPERTY + "=false");
        code.visitMethodInsn(Opcodes.INVOKESPECIAL, UNSUPPORTED, "<init>", "(Ljava/lang/String;)V", false);
        code.visitInsn(Opcodes.ATHROW);
    }
}
